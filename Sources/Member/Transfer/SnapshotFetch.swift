// SnapshotFetch.swift: one transfer at the end that fetches: single pages first, where those are damaged, then a whole
// state.
// Belongs here: what is asked, and what follows from each piece. Never here: pages and files (Storage/Snapshot),
// threads and connections (its hosts), when the next one begins (FetchPlan.swift).

package import Storage

/// One transfer; confined to a thread at a time.
package final class SnapshotFetch {
    /// What follows from a piece.
    package enum Step {
        /// The next piece.
        case more
        /// Another question; the answer to the one before is over.
        case ask(SnapshotFetchRequest)
        /// All that was damaged is whole again.
        case mended
        /// A snapshot lies ready to be installed.
        case complete(StoreState)
        /// Nobody sends this piece here: the transfer is over.
        case outOfPlace
    }

    private enum Phase {
        case idle
        case mending(PageRepair)
        case staging(SnapshotStaging)
    }

    private let pages: PageStore
    private let log: LogStore
    private let disk: any Disk
    private let directory: String
    private let tell: (ReplicaNotification) -> Void
    /// What of the own database must not be relied on.
    private var damage: Corruption?
    /// Pages that the other member's copies have made whole.
    package private(set) var mendedCount = 0
    private var phase = Phase.idle
    /// The entry without which a snapshot is of no use.
    package var indexMin: UInt64 = 0

    /// - Parameters:
    ///   - directory: the store's.
    ///   - tell: called with what the replica has to know of the database file.
    package init(
        _ damage: Corruption?, of pages: PageStore, _ log: LogStore, disk: any Disk,
        directory: String,
        tell: @escaping (ReplicaNotification) -> Void
    ) {
        (self.damage, self.pages, self.log) = (damage, pages, log)
        (self.disk, self.directory, self.tell) = (disk, directory, tell)
    }

    /// Pages of the database file that are known to be bad.
    package var badPages: [UInt32] {
        if case .pages(let bad)? = damage { bad } else { [] }
    }

    /// Looks for more bad pages around those that were met, as long as `goesOn` says.
    package func search(while goesOn: () -> Bool) throws(StorageError) {
        guard case .pages(let met)? = damage else { return }
        damage = .pages(try pages.badPages(near: met, while: goesOn))
    }

    /// The first question.
    ///
    /// - Parameter sendsSinglePages: whether the other member knows how to; an older one does not.
    package func begin(sendsSinglePages: Bool = true) throws(StorageError) -> SnapshotFetchRequest {
        guard sendsSinglePages, case .pages(let bad)? = damage else { return try askForState() }
        let request = pages.request(for: bad)
        guard !request.isEmpty else { return try askForState() }
        phase = .mending(PageRepair(request, of: pages))
        return .pages(request)
    }

    private func askForState() throws(StorageError) -> SnapshotFetchRequest {
        let staging = try SnapshotStaging.open(
            disk: disk, directory: directory, pages: pages, damage: damage)
        phase = .staging(staging)
        return .state(staging.have)
    }

    /// Takes a piece of the answer.
    package func take(_ piece: TransferPiece) throws(StorageError) -> Step {
        switch (phase, piece) {
        case (.mending(let repair), .copies(let bytes)): try repair.take(bytes)
        case (.mending(let repair), .copiesEnd): return try mend(repair)
        case (.staging(let staging), .state(let state)):
            guard state.index >= indexMin else {
                tell(.snapshotUseless)
                throw .busy(what: "the snapshot ends before entry \(indexMin)")
            }
            try staging.begin(state)
        case (.staging(let staging), .pages(let bytes)): try staging.add(bytes)
        case (.staging(let staging), .end): return .complete(try staging.finish())
        default: return .outOfPlace
        }
        return .more
    }

    /// Mends what the other member has copies of; a whole state is left for the rest.
    private func mend(_ repair: PageRepair) throws(StorageError) -> Step {
        guard case .pages(let bad)? = damage else { return .outOfPlace }
        let left = try repair.mend(bad, with: log, tell: tell)
        damage = .pages(left)
        mendedCount = bad.count - left.count
        return left.isEmpty ? .mended : .ask(try askForState())
    }

    /// Nothing comes any more: the next transfer goes on from here.
    package func breakOff() throws(StorageError) {
        if case .staging(let staging) = phase { try staging.save() }
    }
}

extension SnapshotStaging {
    /// Opens the staging of a running member, which relies on its own database as far as it is whole.
    fileprivate static func open(
        disk: any Disk, directory: String, pages: PageStore, damage: Corruption?
    ) throws(StorageError) -> SnapshotStaging {
        var base = pages.checkpointState
        var corrupt: [UInt32] = []
        switch damage {
        case nil: break
        case .pages(let list): corrupt = list
        case .everything: base = .empty
        }
        return try open(disk: disk, directory: directory, base: base, corrupt: corrupt)
    }
}
