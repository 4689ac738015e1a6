// PieceSize.swift: how much a background writer may hand to its disk at once.
// Belongs here: the arithmetic. Never here: clocks and system calls (PacedDisk.swift).
// Source: Architecture.md, "Background writes". A WAL sync may have to wait for one piece, so pieces should be short.
// Each piece pays the disk's latency once, so they should be long. A fixed multiple of that latency bounds both costs.

/// Sizes the next piece by the time that the latest ones took.
struct PieceSize {
    private struct Sample {
        let bytes: Int
        let nanoseconds: UInt64
    }

    /// The size of the next piece; the first is small, so that it measures the latency.
    private(set) var bytes = Self.bytesMin
    /// How long that piece should take.
    private(set) var targetNanoseconds = Self.targetNanosecondsMin
    /// The shortest time that a piece took.
    private var latencyNanoseconds: UInt64?
    private var samples: [Sample] = []
    private var count = 0

    static let bytesMin = 32 << 10
    static let bytesMax = 16 << 20
    /// A piece lasts this many latencies, for at least two thirds, or seven eighths, of the disk's bandwidth.
    private static let latenciesPerPiece: (logBusy: UInt64, logIdle: UInt64) = (3, 8)
    /// Shorter times would measure the scheduler more than the disk.
    private static let targetNanosecondsMin: UInt64 = 4_000_000
    /// The fastest of this many pieces counts, because the others may have waited for the WAL or for a processor.
    private static let samplesMax = 8

    /// After this many pieces the latency is measured again, because it may have changed or been a wrong reading.
    private static let piecesPerMeasurement = 256

    /// Records the time that a piece of `bytes` took.
    ///
    /// - Parameter isLogBusy: whether the WAL has been synced lately, so that it may have to wait for the next piece.
    mutating func record(nanoseconds: UInt64, isLogBusy: Bool) {
        count += 1
        guard count < Self.piecesPerMeasurement else { return self = PieceSize() }
        samples.append(Sample(bytes: bytes, nanoseconds: max(nanoseconds, 1)))
        if samples.count > Self.samplesMax { samples.removeFirst() }
        // If even the smallest pieces keep missing the target, the latency has risen.
        if samples.allSatisfy({ $0.bytes == Self.bytesMin }) { latencyNanoseconds = nil }
        latencyNanoseconds = (samples.map(\.nanoseconds) + [latencyNanoseconds ?? .max]).min()
        let latencies = isLogBusy ? Self.latenciesPerPiece.logBusy : Self.latenciesPerPiece.logIdle
        targetNanoseconds = max(Self.targetNanosecondsMin, latencies * (latencyNanoseconds ?? 0))
        let target = Double(targetNanoseconds)
        // A piece at most doubles, because one that the kernel had written already seems to take no time.
        let sizes = samples.map { Double($0.bytes) * min(2, target / Double($0.nanoseconds)) }
        bytes = min(max(Int(sizes.max() ?? 0), Self.bytesMin), Self.bytesMax)
    }
}
