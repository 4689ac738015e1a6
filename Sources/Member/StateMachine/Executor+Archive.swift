// Executor+Archive.swift: the cluster's record of its backup archive, in the replicated state.
// Belongs here: reading and changing it. Never here: writing the archive (Archiver.swift).
// The record changes only for a new chain (archived log) or location, or if an operator asks. It does not track
// progress: each update would have to be archived and so cause another, and an idle cluster would never stop writing.

package import Etcd
internal import Raft
package import Storage

extension ArchiveRecord {
    /// Reads the record from a database; a restored cluster keeps only whether the original had an archive.
    package init(storedOn connection: Connection) throws(StorageError) {
        let timeline = try StoreTimeline(storedOn: connection)?.id ?? 0
        let stored = try MetaTable(connection: connection).bytes(.archive).flatMap(
            Self.init(valid:))
        self =
            stored.flatMap { $0.timeline == timeline ? $0 : nil }
            ?? .with {
                $0.timeline = timeline
                $0.lacksInheritedArchive = stored?.expectsArchive == true
            }
    }
}

extension Executor {
    /// Changes the record as requested, and returns it.
    func archive(_ request: ArchiveRequest) throws(RequestFailure) -> [UInt8] {
        let connection = keys.reader.connection
        let stored = try storing { () throws(StorageError) in
            try ArchiveRecord(storedOn: connection)
        }
        var record = stored
        switch request.action {
        case .registerMemberChain: record.hasMemberChains = true
        case .register:
            record.location = request.location
            record.chain = request.chain
        case .recordRollback:
            record.rollbackSecond = max(record.rollbackSecond, request.rollbackSecond)
        case .check: record.checks += 1
        case .requestBase:
            record.baseRequests += 1
            record.requestSecond = request.second
        case .disable:
            record.location = ""
            record.chain = ""
            record.hasMemberChains = false
        default: break
        }
        if [.register, .registerMemberChain, .disable].contains(request.action) {
            record.lacksInheritedArchive = false
        }
        if request.action == .disable { try changeConfig { $0.dropInherited() } }
        guard record != stored else { return record.encoded() }
        try refuseIfCorrupt()
        record.index = batch.logIndex.rawValue
        let bytes = record.encoded()
        try storing { () throws(StorageError) in
            try MetaTable(connection: connection).set(.archive, to: bytes)
        }
        return bytes
    }
}
