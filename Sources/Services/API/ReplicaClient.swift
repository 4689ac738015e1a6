// ReplicaClient.swift: tracks the calls of one event loop that wait for the replica, and completes them.
// Belongs here: tickets, read indexes, timeouts. Never here: the requests (the services), authorization (Auth/).
// Source: Architecture.md, "The write path", "The read index"; Rules.md G7, G8, G12, G20.

internal import Calls
internal import Etcd
internal import Member

/// Sends one event loop's calls to the replica and delivers the responses; confined to that loop.
package final class ReplicaClient {
    private let context: ServiceContext
    private let auth: LoopAuth
    /// Releases a call's work when the server ends the call; the transport reports only cancellations by clients.
    var onFailure: (any ServiceCall, CallWork) -> Void = { _, _ in }
    /// Takes the writes while a standby forwards them.
    weak var relayClient: RelayClient?
    private var table: CallTable
    private var reads: ReadBatcher
    /// The memory charged for the calls in `table` and `reads`, which stay there even if their clients cancel.
    private var waitingBytes = 0
    private let keepAlives: QueueShare
    private var connectionCount: UInt64 = 0
    private var isSweeping = false
    private var readIndexRequestTime = Tick(milliseconds: 0)
    /// The total size of all responses that `complete` has sent.
    private var respondedBytes = 0

    private static let sweepMilliseconds: UInt64 = 500
    private static let respondedBytesPerStep = 16 << 20
    /// The memory that a waiting call takes in these tables and in the replica's queues.
    private static let waitingCallBytes = 1 << 10

    init(context: ServiceContext, auth: LoopAuth) {
        self.context = context
        self.auth = auth
        keepAlives = QueueShare(of: .keepAlives, in: context.memory)
        table = CallTable(loop: context.loop)
        reads = ReadBatcher(loop: context.loop)
    }

    /// Drops all waiting calls without a response, when the event loop has stopped.
    func abandon() {
        table = CallTable(loop: context.loop)
        reads = ReadBatcher(loop: context.loop)
        chargeWaiting()
    }

    /// The pending keepalives of all event loops.
    var keepAliveCount: Int { keepAlives.total }

    // MARK: finishing calls

    func complete(_ call: any ServiceCall, _ message: [UInt8]) {
        respondedBytes += message.count
        call.send(message)
        if case .auditedWrite(let note) = call.work, call.isOpen { note.store(message) }
        call.finish(.ok)
    }

    /// Sends the response to a read; if memory is too short to buffer it, discards it and calls `retry` later.
    func respond(
        to call: any ServiceCall, with message: [UInt8], orLater retry: @escaping ReadPacer.Read
    ) {
        let bytes = message.count
        if bytes <= ClientMemory.tinyBytesMax
            || context.memory.admits(response: bytes, for: call.readSpeed)
        {
            return complete(call, message)
        }
        whenMemoryAdmits(response: bytes, to: call, retry)
    }

    /// Runs a read once there is memory for its response, or refuses it at its deadline.
    func whenMemoryAdmits(
        response bytes: Int, to call: any ServiceCall, _ read: @escaping ReadPacer.Read
    ) {
        let fits = { [memory = context.memory] in
            memory.admits(response: bytes, for: call.readSpeed)
        }
        context.memoryQueue.wait(call, until: fits) { [self] hasMemory in
            attempt(call) { () throws(CallFailure) in
                guard hasMemory else { throw context.refusal(.requestRefused, of: call) }
                try read()
            }
        }
    }

    /// Finishes a call with a status, and cancels the work attached to it.
    func end(_ call: any ServiceCall, _ status: RPCStatus) {
        var work = CallWork.none
        if call.isOpen {
            work = call.work
            call.finish(status)
            call.work = .none
        }
        onFailure(call, work)
    }

    /// Runs `body`, and fails the call if `body` throws.
    func attempt(_ call: any ServiceCall, _ body: () throws(CallFailure) -> Void) {
        do throws(CallFailure) {
            try body()
        } catch {
            end(call, error.status)
        }
    }

    // MARK: requests

    /// Submits a request to the replica, whose response completes the call.
    ///
    /// - Parameter message: the request as the client encoded it; forwarded to the leader unchanged.
    func submit(
        _ call: any ServiceCall, _ body: ReplicaRequest.Body, _ message: [UInt8],
        purpose: CallTable.Purpose = .unary
    ) throws(CallFailure) {
        try submit(call, body, message.count, encoded: message, purpose: purpose)
    }

    /// Submits a request of `byteCount` bytes; `encoded` is empty if this member created or modified the request.
    func submit(
        _ call: any ServiceCall, _ body: ReplicaRequest.Body, _ byteCount: Int,
        encoded: [UInt8] = [], purpose: CallTable.Purpose = .unary
    ) throws(CallFailure) {
        try refuseIfStalled(call, body)
        guard byteCount + RouterLimits.proposalOverheadBytes <= context.limits.requestBytesMax
        else {
            // Report a memory shortage only if the memory budget, not --max-request-bytes, is the binding limit.
            if context.limits.requestBytesMax >= context.limits.responseBytesMax {
                context.note(.tooLarge, of: call)
            }
            throw CallFailure(.requestTooLarge)
        }
        // Ignore the token of a login: the password authenticates it, and Go's client may send an expired token.
        var principal = Principal.anonymous
        if case .login = purpose {} else { principal = try auth.principal(of: call.credentials) }
        // High-priority requests have reserved slots in the replica's queue, so their connection's load is ignored.
        let kind = body.kind
        let load = kind.isHighPriority ? nil : call.load
        let isLightlyLoaded = load?.isLightlyLoaded ?? false
        let isBurst = body.isKeepAlive && call.load?.isKeepAliveBurst ?? false
        if !kind.isHighPriority { try admitWaiting(call) }
        let relayClient =
            try context.status.published.access == .readOnly ? relayClient?.taking(body) : nil
        var purpose = purpose
        // The source has removed its rows when it responds, and this member's follow later.
        if relayClient != nil, case .compaction = purpose { purpose = .unary }
        let ticket = table.insert(
            call, purpose, deadline: requestDeadline,
            leaderlessPeriod: context.status.raft.leaderlessPeriod,
            isProposal: kind.isLogged && !kind.changesMembers, load: load, byteCount: byteCount)
        var request = ReplicaRequest(
            origin: .call(ticket), body: body, byteCount: byteCount, principal: principal,
            encoded: encoded)
        request.isLightlyLoaded = isLightlyLoaded
        request.isBurst = isBurst
        if let load { request.connection = number(of: load) }
        // Make the request expire somewhat before the call times out, so that the replica does not start or forward it
        // after the client has received the timeout.
        let expires = context.environment.now.advanced(
            milliseconds: context.limits.requestTimeoutMilliseconds * 15 / 16)
        request.expires = min(expires, call.expires ?? expires)
        if let relayClient {
            relayClient.relay(request, for: call, ticket: ticket)
        } else {
            sendToReplica(request, ticket)
        }
        chargeWaiting()
        scheduleSweep()
    }

    /// Submits a request that has its ticket, and keeps it if a rollback could make the leader refuse it.
    func sendToReplica(_ request: ReplicaRequest, _ ticket: CallTicket) {
        if context.status.relay.hasSource { table.keep(request, for: ticket) }
        context.environment.submit(request)
    }

    /// Returns the number of a connection, which differs from those on all event loops of this member.
    private func number(of load: ConnectionLoad) -> UInt64 {
        if load.number == 0 {
            connectionCount += 1
            load.number = connectionCount << 8 | UInt64(UInt8(truncatingIfNeeded: context.loop))
        }
        return load.number
    }

    private func admitWaiting(_ call: any ServiceCall) throws(CallFailure) {
        // A connection with few pending requests is always admitted; the transport and the replica's queue bound those.
        guard
            call.load?.isLightlyLoaded ?? true || context.memory.admitsLarge(Self.waitingCallBytes)
                || call.isCleanup
        else {
            throw context.refusal(.requestRefused, of: call)
        }
    }

    private func chargeWaiting() {
        let bytes = (table.count + reads.count) * Self.waitingCallBytes
        context.memory.charge(bytes - waitingBytes)
        waitingBytes = bytes
        keepAlives.own = table.keepAliveCount
    }

    /// Refuses a request while this member is stalled, which means that it cannot catch up with the committed log.
    ///
    /// The leader would execute the request, but this member could not apply the result, and so could not respond.
    /// Keepalives are exempt because they need nothing applied; so are cleanups of canceled locks, which no one awaits.
    private func refuseIfStalled(
        _ call: any ServiceCall, _ body: ReplicaRequest.Body
    ) throws(CallFailure) {
        guard context.status.appends.isStalled, !body.isKeepAlive,
            !call.isCleanup
        else { return }
        throw CallFailure(.noLeader)
    }

    /// Removes and returns the call that a response belongs to; nil if the call has timed out.
    func take(_ ticket: CallTicket) -> (call: any ServiceCall, purpose: CallTable.Purpose)? {
        guard let (call, purpose, _) = table.take(ticket) else { return nil }
        chargeWaiting()
        return (call, purpose)
    }

    /// Fails the call of a ticket, or all reads that share a read index request.
    func requestFailed(_ ticket: CallTicket, _ status: RPCStatus) {
        if ReadBatcher.owns(ticket) {
            context.status.counts.failedReadIndexes.add(1)
            for read in takeReads(ticket) { end(read.call, status) }
            return
        }
        if status.isAny(of: .readOnly), let (request, call) = table.takeRequest(of: ticket),
            relayClient?.retry(request, for: call, ticket: ticket) == true
        {
            return
        }
        guard let (call, _, isProposal) = table.take(ticket) else { return }
        chargeWaiting()
        context.note(refusal: status, of: call)
        if isProposal, status.code == .unavailable {
            context.status.requests.countFailedProposals(1)
        }
        end(call, status)
    }

    // MARK: linearizable reads

    /// Runs `read` when the published state is known to include every write acknowledged before now (Rules.md G7).
    package func whenLinearizable(
        _ call: any ServiceCall, _ read: @escaping () throws(CallFailure) -> Void
    ) throws(CallFailure) {
        #if SIMULATION
            if ServerBug.localRead.isPlanted { return try read() }
        #endif
        if context.status.raft.leadsAsSoleVoter { return try read() }
        guard !context.status.appends.isStalled else { throw CallFailure(.noLeader) }
        try admitWaiting(call)
        let waiting = ReadBatcher.Read(
            call: call,
            run: { [self] in attemptIfOpen(call, read) }, deadline: requestDeadline)
        context.status.requests.countRead()
        if let ticket = reads.add(waiting, turn: context.environment.turn) {
            requestReadIndex(ticket)
        }
        chargeWaiting()
        scheduleSweep()
    }

    /// Runs a read that has waited, unless its client has left.
    func attemptIfOpen(_ call: any ServiceCall, _ read: () throws(CallFailure) -> Void) {
        // The transport may not report this cancellation, so release the call's resources here.
        guard call.isOpen else { return onFailure(call, .none) }
        attempt(call, read)
    }

    private func requestReadIndex(_ ticket: CallTicket) {
        readIndexRequestTime = context.environment.now
        context.environment.submit(
            ReplicaRequest(ticket: ticket, body: .readIndex, byteCount: 0))
    }

    /// Runs the reads that waited for a read index.
    func readIndexApplied(_ ticket: CallTicket) {
        let waited = context.environment.now.since(readIndexRequestTime)
        if waited >= LoopCounts.slowReadIndexMilliseconds {
            context.status.counts.slowReadIndexes.add(1)
        }
        run(takeReads(ticket)[...])
    }

    /// Removes the reads of a finished read index request, and submits the next request if reads are waiting.
    private func takeReads(_ ticket: CallTicket) -> [ReadBatcher.Read] {
        let taken = reads.take(ticket)
        chargeWaiting()
        if let next = reads.next(turn: context.environment.turn) { requestReadIndex(next) }
        return taken
    }

    /// Runs the reads that shared a read index, in steps limited by time and response bytes.
    ///
    /// Between steps the responses are written to the sockets, and the limits on unread data are enforced.
    private func run(_ reads: ArraySlice<ReadBatcher.Read>) {
        var rest = reads
        let end = respondedBytes + Self.respondedBytesPerStep
        let startTime = context.environment.now
        while respondedBytes < end, let read = rest.popFirst() {
            read.run()
            if context.environment.now.since(startTime) >= ReadPacer.stepMilliseconds { break }
        }
        guard !rest.isEmpty else { return }
        context.environment.step { [self] in run(rest) }
    }

    // MARK: work on other threads

    /// Runs `work` on another thread, and passes the result to `next` if the call is still open.
    ///
    /// - Parameter slot: the slot for hashing a password; nil for other work.
    func compute(
        _ call: any ServiceCall, in slot: HashingSlot? = nil,
        _ work: @escaping @Sendable () -> [UInt8]?,
        then next: @escaping ([UInt8]?) throws(CallFailure) -> Void
    ) throws(CallFailure) {
        // Attach the call to the slot, so that the slot learns when the call is canceled.
        slot?.join(call)
        let job: @Sendable () -> [UInt8]? = {
            guard let slot else { return work() }
            return slot.use(work)
        }
        let isAccepted = context.environment.compute(job) { [self] result in
            guard call.isOpen else { return }
            call.work = .none
            attempt(call) { () throws(CallFailure) in try next(result) }
        }
        guard isAccepted else {
            slot?.release()
            throw CallFailure(.tooManyPasswords)
        }
    }

    // MARK: timeouts

    private var requestDeadline: Tick {
        context.environment.now.advanced(milliseconds: context.limits.requestTimeoutMilliseconds)
    }

    // Periodically fails the calls that have timed out, for as long as any call is waiting.
    private func scheduleSweep() {
        guard !isSweeping else { return }
        isSweeping = true
        context.environment.after(milliseconds: Self.sweepMilliseconds) { [self] in
            isSweeping = false
            let now = context.environment.now
            for (call, purpose, leaderlessPeriod, isProposal) in table.takeExpired(now: now) {
                if isProposal { context.status.requests.countFailedProposals(1) }
                end(call, timeoutError(purpose, leaderlessPeriod).status)
            }
            let lateReads = reads.takeExpired(now: now)
            if !lateReads.isEmpty { context.status.counts.addMissedReadIndex() }
            for read in lateReads { end(read.call, EtcdError.timeout.status) }
            chargeWaiting()
            if table.count + reads.count > 0 { scheduleSweep() }
        }
    }

    // As in etcd, the error depends on whether there is a leader (Rules.md G8). Go's client retries even writes after a
    // server-side DeadlineExceeded. That code is therefore used only if there has been no leader since the request was
    // submitted, so that the request cannot have been executed.
    private func timeoutError(_ purpose: CallTable.Purpose, _ leaderlessPeriod: Int?) -> EtcdError {
        switch purpose {
        case .unary, .login, .compaction:
            leaderlessPeriod != nil && leaderlessPeriod == context.status.raft.leaderlessPeriod
                ? .contextDeadlineExceeded : .timeout
        case .stream: context.status.raft.leader == nil ? .noLeader : .timeout
        }
    }
}
