// ReplicaInbox.swift: what waits for the replica, from any thread.
// Belongs here: how much may wait, and who has the replica turned. Never here: any decision (Replica).

package import Raft
internal import Storage

/// Requests and news on their way to the replica; bounded.
package final class ReplicaInbox: @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards every var but `wake`, which is written before anything comes.
    private let monitor = Monitor()
    /// Has the replica turned once more.
    private var wake: @Sendable () -> Void = {}
    private var requests: [ReplicaRequest] = []
    private var requestBytes = 0
    private var notifications: [ReplicaNotification] = []
    private var messageBytes = 0
    /// A turn is under way or will come: nobody need ask for one.
    private var isTurning = false
    /// Which requests do not wake the replica.
    private var coalescing = CoalescedRequests.nothing
    /// How many of `notifications` only tell of a finished save.
    private var savedCount = 0
    /// Whether those wake the replica.
    private var awaitsSaves = true
    package let status: SharedStatus

    package init(status: SharedStatus) {
        self.status = status
    }

    /// Names what has the replica turned; before anything is added.
    package func setWake(_ wake: @escaping @Sendable () -> Void) {
        self.wake = wake
    }

    /// Takes requests of one event loop, or of a member; those that are too many stay in `batch`.
    package func add(_ batch: inout [ReplicaRequest]) {
        let bytes = batch.reduce(0) { $0 + $1.cost }
        let isForReadsOnly = batch.allSatisfy(\.isReadIndex)
        let isForLogOnly = batch.allSatisfy { $0.body.kind.isLogged }
        monitor.lock()
        let isFull =
            requests.count + batch.count > ReplicaLimits.queuedRequestsMax
            || requestBytes + bytes > ReplicaLimits.queuedBytesMax
        if isFull {
            batch.removeAll { request in
                let isTaken = Admission.admits(
                    request, count: requests.count, bytes: requestBytes)
                guard isTaken else { return false }
                requests.append(request)
                requestBytes += request.cost
                return true
            }
        } else {
            if requests.isEmpty {
                swap(&requests, &batch)
            } else {
                requests.append(contentsOf: batch)
                batch.removeAll(keepingCapacity: true)
            }
            requestBytes += bytes
        }
        unlockAndWake(
            unless: coalescing.holds(
                isForReadsOnly: isForReadsOnly, isForLogOnly: isForLogOnly,
                readsBegun: status.readsBegun))
    }

    /// Adds a message of another member; it is dropped if too many bytes wait, and will be sent again.
    package func add(_ message: Message, stamp: SenderStamp, byteCount: Int) {
        monitor.lock()
        guard messageBytes == 0 || messageBytes + byteCount <= ReplicaLimits.messageBytesMax else {
            return monitor.unlock()
        }
        messageBytes += byteCount
        notifications.append(.message(message, stamp: stamp))
        unlockAndWake()
    }

    package func add(_ item: ReplicaNotification) {
        monitor.lock()
        notifications.append(item)
        guard case .saved = item else { return unlockAndWake() }
        savedCount += 1
        unlockAndWake(unless: !awaitsSaves)
    }

    /// Gives the monitor up, and has the replica turned unless it does so anyway.
    private func unlockAndWake(unless isHeld: Bool = false) {
        let wakes = !isHeld && !isTurning
        if wakes { isTurning = true }
        monitor.unlock()
        if wakes { wake() }
    }

    /// Begins a turn: takes everything that came.
    ///
    /// The arrays given are handed over empty and come back full: two buffers take turns.
    package func take(_ requests: inout [ReplicaRequest], _ notifications: inout [ReplicaNotification]) {
        monitor.lock()
        isTurning = true
        swap(&self.requests, &requests)
        swap(&self.notifications, &notifications)
        requestBytes = 0
        messageBytes = 0
        savedCount = 0
        monitor.unlock()
    }

    /// Ends a turn; true if another has to follow at once.
    ///
    /// What came during the turn is judged by the parameters too.
    ///
    /// - Parameters:
    ///   - coalescing: requests that wait for news, which the caller knows will come.
    ///   - awaitsSaves: whether a finished save is worth a turn; if not, it is taken with what comes next.
    package func endTurn(coalescing: CoalescedRequests, awaitsSaves: Bool) -> Bool {
        monitor.lock()
        defer { monitor.unlock() }
        self.coalescing = coalescing
        self.awaitsSaves = awaitsSaves
        isTurning =
            notifications.count > (awaitsSaves ? 0 : savedCount)
            || requests.contains {
                !coalescing.holds(
                    isForReadsOnly: $0.isReadIndex, isForLogOnly: $0.body.kind.isLogged,
                    readsBegun: status.readsBegun)
            }
        return isTurning
    }
}
