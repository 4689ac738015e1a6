// SnapshotFetch.swift: fetches copies of corrupt pages from a peer, or a full snapshot if that is not enough.
// Belongs here: requests, handling each chunk. Never here: pages and files (Storage/Snapshot), threads and connections
// (the server, the simulator), scheduling (FetchPlan.swift).

package import Storage

/// One transfer; used by one thread at a time.
package final class SnapshotFetch {
    /// The result of handling a chunk.
    package enum Step {
        /// More chunks are expected.
        case more
        /// The response is complete, and this request must be sent next.
        case request(SnapshotFetchRequest)
        /// All corrupt pages are repaired.
        case repaired
        /// A snapshot is ready to install.
        case complete(StoreState)
        /// A snapshot cannot be compared with the local history yet, which ends the transfer.
        case postponed(reason: String)
        /// The chunk violates the protocol, which ends the transfer.
        case unexpected
    }

    private enum Phase {
        case idle
        case repairing(PageRepair)
        case staging(SnapshotStaging, continuing: HistoryMark?)
    }

    private let pages: PageStore
    private let log: LogStore
    private let status: CorruptionStatus
    private let disk: any Disk
    private let directory: String
    private let notify: (ReplicaNotification) -> Void
    /// The parts of the local database that must not be reused.
    private var corruption: Corruption?
    /// The number of pages repaired from the peer's copies.
    package private(set) var repairedCount = 0
    private var phase = Phase.idle
    /// The minimum log index that a snapshot must include to be useful.
    package var indexMin: UInt64 = 0

    /// - Parameters:
    ///   - directory: the store's directory.
    ///   - notify: reports repairs, fatal errors and outdated snapshots to the replica.
    package init(
        corruption: Corruption?, of pages: PageStore, log: LogStore, disk: any Disk,
        directory: String, status: CorruptionStatus,
        notify: @escaping (ReplicaNotification) -> Void
    ) {
        self.corruption = corruption
        self.pages = pages
        self.log = log
        self.status = status
        self.disk = disk
        self.directory = directory
        self.notify = notify
    }

    package var badPages: [UInt32] {
        if case .pages(let bad)? = corruption { bad } else { [] }
    }

    /// Scans for more corrupt pages near the known ones, until `shouldContinue` returns false.
    package func search(while shouldContinue: () -> Bool) throws(StorageError) {
        guard case .pages(let known)? = corruption else { return }
        corruption = .pages(try pages.corruptPages(near: known, while: shouldContinue))
    }

    /// Returns the first step, which is a request unless the transfer is postponed.
    package func begin() throws(StorageError) -> Step {
        guard case .pages(let bad)? = corruption else { return try beginSnapshot() }
        let request = pages.request(for: bad)
        guard !request.isEmpty else { return try beginSnapshot() }
        phase = .repairing(PageRepair(request, of: pages))
        return .request(.pages(request))
    }

    private func beginSnapshot() throws(StorageError) -> Step {
        // An unreadable page may hide the evidence of another history, or keep its entries from being applied.
        guard status.readErrors != .recent else {
            return .postponed(reason: "unreadable database pages may become readable again")
        }
        let mark = try readMark()
        let staging = try SnapshotStaging.open(
            disk: disk, directory: directory, pages: pages, corruption: corruption)
        phase = .staging(staging, continuing: mark)
        return .request(.state(staging.baseline))
    }

    private func readMark() throws(StorageError) -> HistoryMark? {
        try HistoryMark(of: pages, areReadErrorsPermanent: status.readErrors == .permanent)
    }

    /// Handles the next chunk of the response.
    package func take(_ chunk: TransferChunk) throws(StorageError) -> Step {
        switch (phase, chunk) {
        case (.repairing(let repair), .copies(let bytes)): try repair.take(bytes)
        case (.repairing(let repair), .copiesEnd): return try finishRepair(repair)
        case (.staging(let staging, let mark), .state(let state)):
            guard state.index >= indexMin else {
                notify(.snapshotUseless)
                throw .busy(what: "the snapshot ends before entry \(indexMin)")
            }
            if let mark, state.index < mark.index {
                return .postponed(reason: "the sender has not applied entry \(mark.index)")
            }
            try staging.begin(state)
        case (.staging(let staging, _), .pages(let bytes)): try staging.add(bytes)
        case (.staging(let staging, let mark), .end):
            return .complete(try finishSnapshot(staging, continuing: mark))
        default: return .unexpected
        }
        return .more
    }

    /// Completes a snapshot, unless installing it would erase committed writes, which stops the replica.
    private func finishSnapshot(_ staging: SnapshotStaging, continuing mark: HistoryMark?)
        throws(StorageError) -> StoreState
    {
        #if SIMULATION
            if PeerBug.otherHistoryOverwritten.isPlanted { return try staging.finish() }
        #endif
        // Pages that were given up at the start may have become readable.
        let marks = [mark, try readMark()].compactMap { $0 }
        guard !marks.isEmpty else { return try staging.finish() }
        do throws(StorageError) {
            return try staging.finish(continuing: pages) { (snapshot) throws(StorageError) in
                for mark in marks where try mark.isContradicted(by: snapshot) { return true }
                return false
            }
        } catch {
            if case .logDivergence = error { notify(.logFailed(error)) }
            throw error
        }
    }

    /// Repairs the pages that the peer sent, and requests a full snapshot if any remain corrupt.
    private func finishRepair(_ repair: PageRepair) throws(StorageError) -> Step {
        guard case .pages(let bad)? = corruption else { return .unexpected }
        let remaining = try repair.repair(bad, with: log, notify: notify)
        corruption = .pages(remaining)
        repairedCount = bad.count - remaining.count
        return remaining.isEmpty ? .repaired : try beginSnapshot()
    }

    /// How far a snapshot has got, in percent; nil while single pages are fetched.
    package var percent: Int? {
        if case .staging(let staging, _) = phase { staging.percent } else { nil }
    }

    /// Makes the progress durable, so that the next transfer can resume from it.
    package func saveProgress() throws(StorageError) {
        if case .staging(let staging, _) = phase { try staging.save() }
    }
}

extension SnapshotStaging {
    /// Opens the staging area that collects a snapshot, reusing the intact pages of the running member's database.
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
