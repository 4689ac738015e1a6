// Trace.swift: the event trace of a run, always as a hash and optionally as text.
// Belongs here: the retained lines, the hash. Never here: timelines (Report/Picture.swift).

final class Trace {
    /// The hash of all events, sent bytes and committed entries so far; identical runs have identical hashes.
    private(set) var hash: UInt64 = 0xCBF2_9CE4_8422_2325
    /// The number of the last message sent; stays 0 unless lines are formatted.
    private(set) var newestMessage: UInt32 = 0
    let keepsLines: Bool
    /// Whether lines are retained or passed to `onLine`; otherwise none are formatted.
    let isRead: Bool
    private let onLine: ((String) -> Void)?
    /// The newest lines; the older half is dropped when `linesMax` is reached.
    private(set) var lines: [TraceEvent] = []

    /// The maximum number of retained lines, about 100 MB.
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

    /// Adds a line without hashing it, for events that follow from data already in the hash.
    func add(_ event: TraceEvent) {
        onLine?(event.line)
        guard keepsLines else { return }
        if lines.count == Self.linesMax { lines.removeFirst(Self.linesMax / 2) }
        lines.append(event)
    }

    /// Mixes a value into the hash without adding a line.
    @inline(__always)
    func mix(_ value: UInt64) {
        hash = (hash ^ value) &* 0x9E37_79B9_7F4A_7C15
        hash ^= hash >> 29
    }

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
