// RevisionBuffer.swift: collects changes of the source into consecutive revisions.
// Belongs here: their order and numbering. Never here: where they come from (EventStream.swift, SnapshotReplay.swift).

internal import Etcd
internal import Member
internal import Storage

/// Changes that wait to be applied; the caller must take them only while the last revision is whole.
struct RevisionBuffer {
    private var last: PackedRevision
    private var changes: [SourceChange] = []
    private(set) var byteCount = 0

    init(after revision: Int64) { last = .last(of: revision) }

    var isEmpty: Bool { changes.isEmpty }
    var lastRevision: Int64 { last.main }

    /// Returns false if the change neither continues the last revision nor begins the next.
    mutating func add(_ kv: WireKeyValue, at revision: Int64) throws(StandbyFailure) -> Bool {
        if revision == last.main + 1 {
            last = PackedRevision(main: revision)
        } else if revision == last.main, !isEmpty {
            guard last < .last(of: revision) else {
                throw .blocked("revision \(revision) has too many changes for Martlet")
            }
            last = PackedRevision(main: revision, sub: last.sub + 1)
        } else {
            return false
        }
        changes.append(SourceChange(kv, at: last))
        byteCount += changes[changes.count - 1].byteCount
        return true
    }

    /// Removes whole revisions, up to the one that exceeds `bytes`.
    mutating func take(bytes: Int) -> [SourceChange] {
        var count = 0
        var taken = 0
        while count < changes.count, taken < bytes || changes[count].record.revision.sub > 0 {
            taken += changes[count].byteCount
            count += 1
        }
        defer { changes.removeFirst(count) }
        byteCount -= taken
        return Array(changes[..<count])
    }
}
