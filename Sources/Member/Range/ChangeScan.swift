// ChangeScan.swift: counts each revision's changes to a key range, one page of results at a time.
// Belongs here: the scan and its bounds. Never here: permissions (Services), presentation (Commands/History).

package import Etcd
package import Storage

extension ChangesResponse {
    /// The maximum number of changes scanned per page, which takes a few milliseconds.
    private static let rowsPerPageMax = 5000
    private static let keyBytesPerPageMax = 1 << 20
    /// Longer keys are truncated in the response.
    private static let prefixBytesMax = 1024

    /// Builds the response from the reader's state, omitting compacted revisions.
    package init(_ request: ChangesRequest, reader: KeyReader) throws(StorageError) {
        self = .empty
        let times = try RevisionTimes(connection: reader.connection)
        revision = try reader.currentRevision()
        let meta = MetaTable(connection: reader.connection)
        compacted = try meta.value(.compacted) ?? 0
        restoredRevision = try meta.value(.parentRevision) ?? 0
        earlierRestoredRevision = try meta.value(.earlierRestoredRevision) ?? 0
        let standby = try StandbyRecord(storedOn: reader.connection)
        if standby.phase.isReadOnly { sourceClusterID = standby.sourceClusterID }
        let record = try ArchiveRecord(storedOn: reader.connection)
        timeline = record.timeline
        archive = record.location
        rollbackSecond = record.rollbackSecond
        if request.second != 0 {
            let found = try times.lookUp(min(max(request.second, 0), 1 << 48))
            earliest = found.revisions.lowerBound
            latest = found.revisions.upperBound
            labeled = found.labeled ?? 0
        }
        second = try times.second(of: request.revision) ?? 0
        guard request.position > 0 else { return }
        try scan(request, reader)
        for index in changes.indices {
            changes[index].second = try times.second(of: changes[index].revision) ?? 0
        }
    }

    private mutating func scan(_ request: ChangesRequest, _ reader: KeyReader) throws(StorageError)
    {
        let bounds = KeyBounds(key: request.key, rangeEnd: request.rangeEnd)
        let start = max(
            PackedRevision(rawValue: request.position), PackedRevision(main: compacted + 1))
        let cursor = try ChangeCursor(reader: reader, from: start)
        defer { cursor.close() }
        let bound = reader.stepBudget
        var rows = 0
        var keyBytes = 0
        while try cursor.next(), cursor.revision.main <= request.through {
            if rows > 0,
                rows >= Self.rowsPerPageMax || keyBytes >= Self.keyBytesPerPageMax
                    || reader.isPast(bound)
            {
                position = cursor.revision.rawValue
                return
            }
            rows = rows + 1
            keyBytes = keyBytes + cursor.key.count
            guard bounds.contains(Bytes(Array(cursor.key))) else { continue }
            let version = cursor.record.version
            let change = RevisionChanges.with {
                $0.revision = cursor.revision.main
                $0.deleted = version == 0 ? 1 : 0
                $0.created = version == 1 ? 1 : 0
                $0.changed = version > 1 ? 1 : 0
                $0.prefix = Bytes(Array(cursor.key.prefix(Self.prefixBytesMax)))
                $0.isPartial = cursor.key.count > Self.prefixBytesMax
            }
            if changes.last?.revision == change.revision {
                changes[changes.count - 1].add(change)
            } else {
                changes.append(change)
            }
        }
    }
}
