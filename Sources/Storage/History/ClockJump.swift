// ClockJump.swift: a jump of the wall clock that labels (timestamps) revisions, and the resulting uncertainty.
// Belongs here: the record, its row in `meta`, error margins. Never here: detecting a jump (RevisionClock.swift).
// Source: Documentation/operate/Undo.md, "How times are recorded".

/// A discontinuity in the time that labels revisions, because a clock was stepped or two clocks disagreed.
///
/// The "earlier clock" is the one before the jump, and the "later clock" the one after it. Either may be the wrong one.
package struct ClockJump: Equatable, Sendable {
    /// The revision at which the jump was detected.
    package var revision: Int64
    /// What the earlier clock showed or would have shown, in seconds since 1970.
    package var from: Int64
    /// What the later clock showed at that moment.
    package var to: Int64
    /// Whether the later clock was proven wrong before it labeled any revision.
    package var isRetracted = false

    /// The maximum time after a jump for which the later clock is distrusted.
    private static let uncertainSecondsMax: Int64 = 8 * 86_400

    package init(revision: Int64, from: Int64, to: Int64, isRetracted: Bool = false) {
        self.revision = revision
        self.from = from
        self.to = to
        self.isRetracted = isRetracted
    }

    /// The jump implied by a recorded time that is ahead of the reader's clock; nil if it is not ahead.
    package init?(label: Int64, aheadOf now: Int64?) {
        guard let now, label > now + ClockReading.toleranceMilliseconds / 1000 else { return nil }
        self.init(revision: 0, from: label, to: now)
    }

    var distance: Int64 { abs(to - from) }

    /// Whether the timestamps around `second` may be wrong by up to `distance`.
    ///
    /// All times before the jump are affected, because the earlier clock may have been wrong all along. The later clock
    /// is trusted once it has run for twice `distance`, because it has then passed all times that both clocks could
    /// claim. The wait is capped at `uncertainSecondsMax`.
    package func affects(_ second: Int64) -> Bool {
        !isRetracted && second <= to + min(2 * distance, Self.uncertainSecondsMax)
    }

    /// Whether both records describe the same jump, ignoring `isRetracted`.
    package func isSame(as other: ClockJump) -> Bool {
        (revision, from, to) == (other.revision, other.from, other.to)
    }
}

extension [ClockJump] {
    package func including(_ jump: ClockJump?) -> [ClockJump] { self + [jump].compactMap { $0 } }

    /// The range of timestamps that may have been recorded at the true time `second`.
    package func labels(at second: Int64) -> ClosedRange<Int64> {
        #if SIMULATION
            if ArchiveBug.jumpsIgnored.isPlanted { return second...second }
        #endif
        let margin = lazy.filter { $0.affects(second) }.reduce(0) { $0 + $1.distance }
        return second - margin...second + margin
    }
}

/// The list of jumps in the table `meta`, oldest first.
struct ClockJumpList {
    private static let countMax = 64
    private static let numbersPerJump = 4

    private let meta: MetaTable
    private(set) var jumps: [ClockJump]

    init(connection: Connection) throws(StorageError) {
        meta = MetaTable(connection: connection)
        let numbers = (try meta.bytes(.clockJumps) ?? []).withUnsafeBytes { bytes in
            (0..<bytes.count / 8).map { position in
                let number = bytes.loadUnaligned(fromByteOffset: 8 * position, as: Int64.self)
                return Int64(littleEndian: number) & (1 << 48 - 1)
            }
        }
        jumps = (0..<numbers.count / Self.numbersPerJump).map { position in
            let at = position * Self.numbersPerJump
            return ClockJump(
                revision: numbers[at], from: numbers[at + 1], to: numbers[at + 2],
                isRetracted: numbers[at + 3] != 0)
        }
    }

    /// Adds a jump, or replaces its earlier record.
    mutating func set(_ jump: ClockJump) throws(StorageError) {
        guard !jumps.contains(jump) else { return }
        jumps.removeAll(where: jump.isSame)
        jumps.append(jump)
        if jumps.count > Self.countMax { shorten() }
        try save()
    }

    /// Drops a retracted jump, or else merges the two oldest jumps into one that is at least as uncertain as both.
    private mutating func shorten() {
        if let position = jumps.dropLast().firstIndex(where: \.isRetracted) {
            jumps.remove(at: position)
            return
        }
        let oldest = jumps.removeFirst()
        let distance = oldest.distance + jumps[0].distance
        jumps[0].to = max(oldest.to, jumps[0].to)
        jumps[0].from = max(0, jumps[0].to - distance)
    }

    mutating func remove(before revision: Int64) throws(StorageError) {
        guard jumps.contains(where: { $0.revision < revision }) else { return }
        jumps.removeAll { $0.revision < revision }
        try save()
    }

    private func save() throws(StorageError) {
        let numbers: [Int64] = jumps.flatMap {
            [$0.revision, $0.from, $0.to, $0.isRetracted ? 1 : 0]
        }
        guard !numbers.isEmpty else { return try meta.remove(.clockJumps) }
        try meta.set(.clockJumps, to: numbers.map(\.littleEndian).withUnsafeBytes { Array($0) })
    }
}
