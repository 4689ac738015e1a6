// HistoryMark.swift: facts about a member's state that every later state of the same history confirms.
// Belongs here: which facts a failing disk may omit. Never here: comparing pages (PageStore+Ancestry.swift).
// Source: Replication.md, "Conflicting histories".

internal import Storage

/// A fact is nil if its pages are lost, because the later state may be the repair of those very pages.
struct HistoryMark {
    /// A state before this log index can neither confirm nor contradict the facts.
    let index: UInt64
    private let stamps: HistoryStamps?
    private let revision: RevisionMark?

    /// Returns nil if the store has no writes of its own.
    ///
    /// A restored store has no incarnation until the first leader's batch. Until then it may differ from the leader's
    /// only because another version of SQLite built it, and a snapshot replaces it.
    /// - Parameter areReadErrorsPermanent: whether an unreadable page counts as lost; otherwise its error is thrown.
    init?(of pages: PageStore, areReadErrorsPermanent: Bool) throws(StorageError) {
        let store = LoopStore(pages: pages) { _ in }
        func unlessLost<Fact>(_ read: (Connection) throws(StorageError) -> Fact)
            throws(StorageError) -> Fact?
        {
            do throws(StorageError) {
                return try store.read { (reader, _) throws(StorageError) in
                    try read(reader.connection)
                }
            } catch {
                if case .unreadablePage = error, !areReadErrorsPermanent { throw error }
                guard Corruption(error) != nil else { throw error }
                return nil
            }
        }
        guard try pages.publishedState().pageCount > 0 else { return nil }
        let hasIncarnation = try unlessLost { (connection) throws(StorageError) in
            try MetaTable(connection: connection).value(.incarnation) != nil
        }
        if hasIncarnation == false { return nil }
        stamps = try unlessLost(HistoryStamps.init(storedOn:))
        revision = try unlessLost(RevisionMark.init(on:))
        index = try pages.publishedState().index
    }

    func isContradicted(by later: Connection) throws(StorageError) -> Bool {
        if let stamps, try stamps.isContradicted(by: HistoryStamps(storedOn: later)) { return true }
        return try revision?.isContradicted(by: later) ?? false
    }
}
