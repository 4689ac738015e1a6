// Entry+Format.swift: the store format of log entries, which determines the releases that may read them.
// Belongs here: marking and checking entries. Never here: saving and sending them (LogSaver.swift, Server).
// Why: releases up to 0.5.0 know no formats. They would apply any entry, and serve compressed values without decoding
// them. But they refuse a log with an unknown kind of entry, so a bit in the kind marks what they must not replay.

package import Raft
package import Storage

extension Entry {
    /// The bit in an entry's stored kind that means: after applying this entry, the store is in format 2 or later.
    fileprivate static let formatMark: UInt8 = 0x80

    /// Converts an entry that was read from the log on disk.
    ///
    /// - Throws: `incompatible` if only a newer release knows its kind or format.
    package init(_ stored: LogEntry) throws(StorageError) {
        guard let kind = Kind(rawValue: stored.kind & ~Self.formatMark) else {
            throw .incompatible(
                file: "log", found: "entry \(stored.index) is of kind \(stored.kind)")
        }
        self.init(
            id: EntryID(term: Term(stored.term), index: LogIndex(stored.index)), kind: kind,
            payload: stored.payload)
        if stored.kind & Self.formatMark != 0 { try format.checkSupported(in: "log") }
    }

    /// The format of the state that applying the entry produces; `.plain` for a no-op.
    package var format: StoreFormat {
        let changes: [UInt8]? =
            switch kind {
            case .noop: nil
            case .normal: payload
            case .membership: Membership.split(payload).map { Array(payload[$0.1...]) }
            }
        return changes.flatMap { StateHeader(entryPayload: $0) }?.format ?? .plain
    }
}

extension LogEntry {
    init(_ entry: Entry) {
        self.init(
            index: entry.id.index.rawValue, term: entry.id.term.rawValue,
            kind: entry.kind.rawValue | (entry.format > .plain ? Entry.formatMark : 0),
            payload: entry.payload)
    }
}

extension Message {
    /// The newest format among the message's entries.
    package var format: StoreFormat {
        guard case .append(_, let entries, _) = body else { return .plain }
        return entries.lazy.map(\.format).max() ?? .plain
    }
}
