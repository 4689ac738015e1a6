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
        case request(SnapshotFetchRequest)
        /// All that was damaged is whole again.
        case repaired
        /// A snapshot lies ready to be installed.
        case complete(StoreState)
        /// Nobody sends this piece here: the transfer is over.
        case unexpected
    }

    private enum Phase {
        case idle
        case repairing(PageRepair)
        case staging(SnapshotStaging)
    }

    private let pages: PageStore
    private let log: LogStore
    private let disk: any Disk
    private let directory: String
    private let notify: (ReplicaNotification) -> Void
    /// What of the own database must not be relied on.
    private var corruption: Corruption?
    /// Pages that the other member's copies have made whole.
    package private(set) var repairedCount = 0
    private var phase = Phase.idle
    /// The entry without which a snapshot is of no use.
    package var indexMin: UInt64 = 0

    /// - Parameters:
    ///   - directory: the store's.
    ///   - notify: called with what the replica has to know of the database file.
    package init(
        _ corruption: Corruption?, of pages: PageStore, _ log: LogStore, disk: any Disk,
        directory: String,
        notify: @escaping (ReplicaNotification) -> Void
    ) {
        (self.corruption, self.pages, self.log) = (corruption, pages, log)
        (self.disk, self.directory, self.notify) = (disk, directory, notify)
    }

    /// Pages of the database file that are known to be bad.
    package var badPages: [UInt32] {
        if case .pages(let bad)? = corruption { bad } else { [] }
    }

    /// Looks for more bad pages around those that were met, as long as `shouldContinue` says.
    package func search(while shouldContinue: () -> Bool) throws(StorageError) {
        guard case .pages(let known)? = corruption else { return }
        corruption = .pages(try pages.corruptPages(near: known, while: shouldContinue))
    }

    /// The first question.
    ///
    /// - Parameter sendsSinglePages: whether the other member knows how to; an older one does not.
    package func begin(sendsSinglePages: Bool = true) throws(StorageError) -> SnapshotFetchRequest {
        guard sendsSinglePages, case .pages(let bad)? = corruption else { return try requestState() }
        let request = pages.request(for: bad)
        guard !request.isEmpty else { return try requestState() }
        phase = .repairing(PageRepair(request, of: pages))
        return .pages(request)
    }

    private func requestState() throws(StorageError) -> SnapshotFetchRequest {
        let staging = try SnapshotStaging.open(
            disk: disk, directory: directory, pages: pages, corruption: corruption)
        phase = .staging(staging)
        return .state(staging.baseline)
    }

    /// Takes a piece of the answer.
    package func take(_ chunk: TransferChunk) throws(StorageError) -> Step {
        switch (phase, chunk) {
        case (.repairing(let repair), .copies(let bytes)): try repair.take(bytes)
        case (.repairing(let repair), .copiesEnd): return try finishRepair(repair)
        case (.staging(let staging), .state(let state)):
            guard state.index >= indexMin else {
                notify(.snapshotUseless)
                throw .busy(what: "the snapshot ends before entry \(indexMin)")
            }
            try staging.begin(state)
        case (.staging(let staging), .pages(let bytes)): try staging.add(bytes)
        case (.staging(let staging), .end): return .complete(try staging.finish())
        default: return .unexpected
        }
        return .more
    }

    /// Mends what the other member has copies of; a whole state is left for the rest.
    private func finishRepair(_ repair: PageRepair) throws(StorageError) -> Step {
        guard case .pages(let bad)? = corruption else { return .unexpected }
        let remaining = try repair.repair(bad, with: log, notify: notify)
        corruption = .pages(remaining)
        repairedCount = bad.count - remaining.count
        return remaining.isEmpty ? .repaired : .request(try requestState())
    }

    /// Nothing comes any more: the next transfer goes on from here.
    package func suspend() throws(StorageError) {
        if case .staging(let staging) = phase { try staging.save() }
    }
}

extension SnapshotStaging {
    /// Opens the staging of a running member, which relies on its own database as far as it is whole.
    fileprivate static func open(
        disk: any Disk, directory: String, pages: PageStore, corruption: Corruption?
    ) throws(StorageError) -> SnapshotStaging {
        var base = pages.checkpointState
        var corrupt: [UInt32] = []
        switch corruption {
        case nil: break
        case .pages(let list): corrupt = list
        case .everything: base = .empty
        }
        return try open(disk: disk, directory: directory, base: base, corrupt: corrupt)
    }
}
