// TransferChunk.swift: what the two ends of a transfer say to each other.
// Belongs here: questions, and the pieces of an answer in their order. Never here: frames (SnapshotFrames.swift), pages
// (Storage/Snapshot).
// Source: Replication.md, "Snapshots".

package import Storage

/// What a member asks another one for.
package enum SnapshotFetchRequest {
    /// Single pages that its file has lost.
    case pages(PageRequest)
    /// A whole state, of which it has this much.
    case state(SnapshotBaseline)
}

/// A piece of the answer.
package enum TransferChunk {
    /// Copies of single pages.
    case copies([UInt8])
    /// There are no more of them.
    case copiesEnd
    /// The state whose pages follow.
    case state(StoreState)
    /// Pages of it.
    case pages([UInt8])
    /// All have been sent.
    case end

    /// Whether it has bytes of pages, and so a pace.
    package var hasPages: Bool {
        switch self {
        case .copies, .pages: true
        case .copiesEnd, .state, .end: false
        }
    }
}
