// TransferChunk.swift: the messages of a page or snapshot transfer.
// Belongs here: requests, response chunks. Never here: frames (SnapshotFrames.swift), pages (Storage/Snapshot).
// Source: Replication.md, "Snapshots".

package import Storage

package enum SnapshotFetchRequest {
    /// Requests single pages that are corrupt in the requester's file.
    case pages(PageRequest)
    /// Requests a full snapshot; the baseline describes what the requester already has.
    case state(SnapshotBaseline)
}

/// A part of the response to a `SnapshotFetchRequest`.
package enum TransferChunk {
    /// Copies of single pages.
    case copies([UInt8])
    case copiesEnd
    /// The metadata of the database state that the snapshot holds, sent before its pages.
    case state(StoreState)
    case pages([UInt8])
    case end

    /// Whether the chunk carries page data and is therefore rate-limited.
    package var hasPages: Bool {
        switch self {
        case .copies, .pages: true
        case .copiesEnd, .state, .end: false
        }
    }
}
