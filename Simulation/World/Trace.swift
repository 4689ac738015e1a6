// Trace.swift: what happened, as a number always and as text on demand.
// Belongs here: the lines that are kept, the hash. Never here: pictures (Report/Picture.swift).

/// The record of a run.
final class Trace {
    /// The hash of every event so far, of every byte that was sent, and of all that was committed: equal for equal
    /// runs.
    private(set) var hash: UInt64 = 0xCBF2_9CE4_8422_2325
    /// The number of the message that was sent last; 0 while nobody reads the lines.
    private(set) var newestMessage: UInt32 = 0
    /// Whether lines are kept.
    let keepsLines: Bool
    /// Whether lines are kept, or told: if not, none is made.
    let isRead: Bool
    /// Told each line as it comes, if anybody wants that.
    private let onLine: ((String) -> Void)?
    /// The newest lines; older ones are dropped beyond the bound.
    private(set) var lines: [TraceEvent] = []

    /// Lines kept: about 100 MB.
    static let linesMax = 1_000_000

    init(keepsLines: Bool, onLine: ((String) -> Void)? = nil) {
        self.keepsLines = keepsLines
        self.onLine = onLine
        isRead = keepsLines || onLine != nil
    }

    func note(
        _ kind: TraceKind, at time: Moment, node: Int, _ first: UInt64, _ second: UInt64,
        _ text: () -> String
    ) {
        mix(time.microseconds)
        mix(UInt64(kind.rawValue) << 32 | UInt64(UInt32(truncatingIfNeeded: node)))
        mix(first)
        mix(second)
        guard isRead else { return }
        if kind == .message { newestMessage += 1 }
        add(
            TraceEvent(
                time: time, kind: kind, node: node, first: first, second: second, text: text(),
                message: kind == .message ? newestMessage : 0))
    }

    /// Adds a line that is not part of the hash: for what follows from bytes and times that are.
    func add(_ event: TraceEvent) {
        onLine?(event.line)
        guard keepsLines else { return }
        if lines.count == Self.linesMax { lines.removeFirst(Self.linesMax / 2) }
        lines.append(event)
    }

    /// Counts a number that is worth no line.
    @inline(__always)
    func mix(_ value: UInt64) {
        hash = (hash ^ value) &* 0x9E37_79B9_7F4A_7C15
        hash ^= hash >> 29
    }

    /// Makes bytes count.
    func mix(_ bytes: [UInt8]) {
        mix(UInt64(bytes.count))
        bytes.withUnsafeBytes { all in
            var offset = 0
            while offset + 8 <= all.count {
                mix(all.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
                offset += 8
            }
            var rest: UInt64 = 0
            while offset < all.count {
                rest = rest << 8 | UInt64(all[offset])
                offset += 1
            }
            mix(rest)
        }
    }
}
