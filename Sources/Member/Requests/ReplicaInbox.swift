// ReplicaInbox.swift: the replica's thread-safe input queue.
// Belongs here: queue limits, and when the replica is woken. Never here: processing the input (Replica).

package import Raft
internal import Storage

/// A bounded queue of requests and notifications for the replica.
package final class ReplicaInbox: @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards every var but `wake` and `precompressor`, which are set before any input.
    private let monitor = Monitor()
    /// Schedules another turn of the replica.
    private var wake: @Sendable () -> Void = {}
    /// Nil on a host without a processor to spare.
    package var precompressor: Precompressor?
    private var requests: [ReplicaRequest] = []
    private var requestBytes = 0
    private var notifications: [ReplicaNotification] = []
    private var messageBytes = 0
    /// Whether a turn is running or scheduled, so that no wakeup is needed.
    private var isTurnPending = false
    /// Which requests do not wake the replica.
    private var coalescing = CoalescedRequests.nothing
    /// How many of `notifications` only report that a log write has become durable (a save).
    private var saveNotificationCount = 0
    /// Whether a finished save wakes the replica.
    private var awaitsSaves = true
    package let status: SharedStatus

    package init(status: SharedStatus) {
        self.status = status
    }

    /// Sets the closure that schedules a turn; must be called before any input is added.
    package func setWake(_ wake: @escaping @Sendable () -> Void) {
        self.wake = wake
    }

    /// Adds requests from an event loop or a member; requests that do not fit stay in `batch`.
    package func add(_ batch: inout [ReplicaRequest]) {
        precompressor?.add(&batch)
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
                batch.removeAllForReuse()
            }
            requestBytes += bytes
        }
        unlockAndWake(
            unless: coalescing.delays(
                isForReadsOnly: isForReadsOnly, isForLogOnly: isForLogOnly,
                readsBegun: status.requests.readsBegun))
    }

    /// Adds a request of this member whose outcome nobody awaits; returns false if the queue is full.
    @discardableResult
    package func submit(
        _ body: ReplicaRequest.Body, byteCount: Int, as principal: Principal = .anonymous
    ) -> Bool {
        var batch = [
            ReplicaRequest(origin: .nobody, body: body, byteCount: byteCount, principal: principal)
        ]
        add(&batch)
        return batch.isEmpty
    }

    package func submit(_ request: ControlRequest, as principal: Principal = .anonymous) {
        submit(.control(request), byteCount: request.byteCount, as: principal)
    }

    /// Adds a peer's message, or drops it if too many bytes are waiting; Raft resends it.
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
        saveNotificationCount += 1
        unlockAndWake(unless: !awaitsSaves)
    }

    /// Unlocks the monitor, and wakes the replica unless `isHeld` is set or a turn is already running or scheduled.
    private func unlockAndWake(unless isHeld: Bool = false) {
        let wakes = !isHeld && !isTurnPending
        if wakes { isTurnPending = true }
        monitor.unlock()
        if wakes { wake() }
    }

    /// Begins a turn by swapping all queued input with the caller's arrays, which must be empty.
    package func take(
        _ requests: inout [ReplicaRequest], _ notifications: inout [ReplicaNotification]
    ) {
        monitor.lock()
        isTurnPending = true
        swap(&self.requests, &requests)
        swap(&self.notifications, &notifications)
        requestBytes = 0
        messageBytes = 0
        saveNotificationCount = 0
        monitor.unlock()
    }

    /// Ends a turn; returns true if another turn must follow immediately.
    ///
    /// The parameters decide which input does not need a turn, whether it arrived during this turn or arrives later.
    ///
    /// - Parameters:
    ///   - coalescing: the kinds of requests that need not wake the replica, because an expected event will wake it.
    ///   - awaitsSaves: whether a finished save needs a turn; if not, it is processed with the next input.
    package func endTurn(coalescing: CoalescedRequests, awaitsSaves: Bool) -> Bool {
        monitor.lock()
        defer { monitor.unlock() }
        self.coalescing = coalescing
        self.awaitsSaves = awaitsSaves
        isTurnPending =
            notifications.count > (awaitsSaves ? 0 : saveNotificationCount)
            || requests.contains {
                !coalescing.delays(
                    isForReadsOnly: $0.isReadIndex, isForLogOnly: $0.body.kind.isLogged,
                    readsBegun: status.requests.readsBegun)
            }
        return isTurnPending
    }
}
