// RevisionMark.swift: a member's newest revision and its time, as evidence for writes that have no history stamp.
// Belongs here: reading and comparing them. Never here: the stamps (HistoryStamps.swift).
// Source: Replication.md, "Conflicting histories".

internal import Etcd
internal import Storage

struct RevisionMark {
    private let revision: Int64
    private let newestTime: TimeSpan?
    /// A standby that copies its source again starts another history, in a new epoch.
    private let standbyEpoch: UInt64
    /// Whether the keys are a copy of another cluster's.
    private let isCopy: Bool

    init(on connection: Connection) throws(StorageError) {
        revision = try KeyReader(connection: connection).currentRevision()
        newestTime = try RevisionTimes(connection: connection).span(atOrBefore: revision)
        let standby = try StandbyRecord(storedOn: connection)
        standbyEpoch = standby.epoch
        isCopy = standby.access != .readWrite
    }

    /// Whether a later state lacks this revision, or created it at another time.
    func isContradicted(by later: Connection) throws(StorageError) -> Bool {
        let other = try RevisionMark(on: later)
        guard !isCopy, other.standbyEpoch == standbyEpoch else { return false }
        guard other.revision >= revision else { return true }
        let times = try RevisionTimes(connection: later)
        // Times are trimmed oldest first, so without an earlier one this one may have been trimmed.
        guard let newestTime, let span = try times.span(atOrBefore: newestTime.last) else {
            return false
        }
        if span.last >= newestTime.last { return span.second != newestTime.second }
        // A recorded time is dropped only after the clock has jumped back behind it.
        return try times.jumps().allSatisfy { $0.to > newestTime.second }
    }
}
