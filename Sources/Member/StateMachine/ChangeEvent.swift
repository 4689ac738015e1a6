// ChangeEvent.swift: what a committed batch changed, as watches see it.
// Belongs here: the shared, immutable record. Never here: the watchers (WatchIndex.swift).
// Source: Rules.md W8, W10.

package import Etcd
package import Storage

package struct ChangeEvent: Sendable {
    package let key: Bytes
    /// The new value; empty for a deletion.
    package let value: Bytes
    package let record: KeyRecord
    /// The revision of the key's previous change; meaningless if `isCreation`.
    package let previous: PackedRevision

    /// Whether this put created the key; such an event never has a previous value (W8).
    package var isCreation: Bool { record.version == 1 }

    /// The approximate memory that the event retains.
    var byteCount: Int { key.count + value.count + MemoryLayout<ChangeEvent>.size }
}

/// The events of one or more whole revisions, shared by all event loops.
package final class EventBatch: Sendable {
    /// In order of their revisions.
    package let events: [ChangeEvent]
    /// The store's revision after these events.
    package let revision: Int64
    package let byteCount: Int

    init(events: [ChangeEvent], revision: Int64) {
        self.events = events
        self.revision = revision
        byteCount = events.reduce(0) { $0 + $1.byteCount }
    }
}
