// SnapshotVerifier.swift: checks that staged pages and reused local pages together form the sender's database.
// Belongs here: combining page hashes. Never here: reading pages, acting on the outcome.
// Source: Docs.docc/Pages.md, "Snapshots between members". Staged pages are those received from the sender. The other
// pages did not change between `base` and `state`, so a local checkpoint up to `state` leaves their copies valid.

/// Verifies a snapshot before it is marked complete, and again before it is installed.
struct SnapshotVerifier {
    enum Outcome: Equatable {
        case complete
        /// The local database file is already newer than the snapshot.
        case superseded
        case inconsistent(String)
    }

    let disk: any Disk
    let directory: String
    /// The state of the local database file whose pages are reused.
    let base: StoreState
    /// The sender's state.
    let state: StoreState

    /// XORs the hashes of all staged and reused pages, which must yield the sender's database hash.
    func verify(_ staged: StagedPages) throws(StorageError) -> Outcome {
        #if SIMULATION
            if StorageBug.snapshotNotProved.isPlanted { return .complete }
        #endif
        if let local = try openMeta().load(), local.index > state.index { return .superseded }
        var sum: UInt64 = 0
        var last: UInt32 = 0
        var newest: UInt64 = 0
        let shared = min(base.pageCount, state.pageCount)
        try openSide().load(pageCount: shared) { page, index, hash in
            last = page
            guard staged.hash(of: page) == nil else { return }
            sum ^= hash
            newest = max(newest, index)
        }
        if newest > state.index { return .superseded }
        guard newest <= base.index else {
            return .inconsistent("a page was changed by entry \(newest), and was not received")
        }
        if state.pageCount > 0 {
            for page in 1...state.pageCount {
                if let hash = staged.hash(of: page) {
                    sum ^= hash
                } else if page > last {
                    return .inconsistent("page \(page) was not received")
                }
            }
        }
        guard sum == state.databaseHash else {
            return .inconsistent("checksums do not add up to the sender's")
        }
        return .complete
    }

    private func openMeta() throws(StorageError) -> MetaFile {
        try onDisk { () throws(DiskError) in
            MetaFile(file: try disk.open("\(directory)/db.meta", create: true))
        }
    }

    private func openSide() throws(StorageError) -> SideFile {
        try onDisk { () throws(DiskError) in
            SideFile(file: try disk.open("\(directory)/\(FileName.sideFile)", create: true))
        }
    }
}
