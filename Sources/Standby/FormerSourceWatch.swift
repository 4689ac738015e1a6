// FormerSourceWatch.swift: notices clients that still write to the source after a promotion.
// Belongs here: what counts as such a write. Never here: the warning (Diagnostics/Survey+Standby.swift).

internal import Storage
internal import Etcd
internal import Member

/// Watches for writes, because the source's revision also advances when its abandoned leases expire.
struct FormerSourceWatch {
    /// The source's changes up to this revision were no writes.
    private var checkedRevision: Int64?

    /// Reads the source's new events, and records the first write among them.
    mutating func check(_ source: SourceClient, at header: ResponseHeader, in store: StandbyStore)
        throws(StandbyFailure)
    {
        var checked = min(checkedRevision ?? store.record.promotedRevision, header.revision)
        defer { checkedRevision = checked }
        guard checked < header.revision else { return }
        var events = try EventStream(
            after: checked, of: header.clusterID, from: source, budget: store.budget)
        defer { checked = max(checked, events.compactRevision) }
        while checked < header.revision {
            let changes = try events.next(within: 3000, bytes: store.commandBytes)
            guard let last = changes.last?.record.revision.main else { return }
            if let revision = try store.lastWrite(in: changes) {
                try store.apply(.strayWrite(revision: revision))
                return
            }
            checked = last
        }
    }
}
