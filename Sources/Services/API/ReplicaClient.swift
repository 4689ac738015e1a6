// ReplicaClient.swift: tracks the calls of one event loop that wait for the replica, and completes them.
// Belongs here: tickets, read indexes, timeouts. Never here: the requests (the services), authorization (Auth/).
// Source: Architecture.md, "The write path", "The read index"; Rules.md G7, G8, G12, G20.

internal import Calls
internal import Etcd
internal import Member

/// Sends one event loop's calls to the replica and delivers the responses; confined to that loop.
package final class ReplicaClient {
    private let context: LoopContext
    private let auth: LoopAuth
    /// Told of each call that ended with an error, and of what it was doing: the carrier tells only of calls that the
    /// client ended.
    var onFailure: (any ServiceCall, CallWork) -> Void = { _, _ in }
    private var table: CallTable
    private var reads: ReadBatcher
    /// The charge for the calls in both, which stay there even if their clients cancel them.
    private var waitingBytes = 0
    private var isSweeping = false
    /// When the newest question for a read index was asked.
    private var readIndexRequestTime = Tick(milliseconds: 0)
    /// Bytes of all whole answers so far.
    private var respondedBytes = 0

    private static let sweepMilliseconds: UInt64 = 500
    private static let respondedBytesPerStep = 16 << 20
    /// What a waiting call takes in these tables and in the replica's queues.
    private static let waitingCallBytes = 1 << 10

    init(_ context: LoopContext, _ auth: LoopAuth) {
        self.context = context
        self.auth = auth
        table = CallTable(loop: context.loop)
        reads = ReadBatcher(loop: context.loop)
    }

    /// Forgets what waits, without a word to anybody: the loop has ended.
    func abandon() {
        table = CallTable(loop: context.loop)
        reads = ReadBatcher(loop: context.loop)
        chargeWaiting()
    }

    /// The keepalives that wait for the replica.
    var keepAliveCount: Int { table.keepAliveCount }

    // MARK: the end of a call

    func complete(_ call: any ServiceCall, _ message: [UInt8]) {
        respondedBytes += message.count
        call.send(message)
        if case .change(let note) = call.work, call.isOpen { note.store(message) }
        call.finish(.ok)
    }

    /// Sends the response to a read; without memory for it, discards it and calls `retry` once there is some.
    func respond(
        to call: any ServiceCall, with message: [UInt8], orLater retry: @escaping ReadPacer.Read
    ) {
        let bytes = message.count
        if bytes <= ClientMemory.tinyBytesMax || context.memory.admits(response: bytes) {
            return complete(call, message)
        }
        whenMemoryAdmits(response: bytes, to: call, retry)
    }

    /// Runs a read once there is memory for its response, or refuses it at its deadline.
    func whenMemoryAdmits(
        response bytes: Int, to call: any ServiceCall, _ read: @escaping ReadPacer.Read
    ) {
        let fits = { [memory = context.memory] in memory.admits(response: bytes) }
        context.memoryQueue.wait(call, until: fits) { [self] hasMemory in
            attempt(call) { () throws(CallFailure) in
                guard hasMemory else { throw context.refusal(.requestRefused, of: call) }
                try read()
            }
        }
    }

    /// Ends a call with an error, and what the services keep for it.
    func end(_ call: any ServiceCall, _ status: RPCStatus) {
        var work = CallWork.none
        if call.isOpen {
            work = call.work
            call.finish(status)
            call.work = .none
        }
        onFailure(call, work)
    }

    /// Does something for a call, whose error ends it.
    func attempt(_ call: any ServiceCall, _ body: () throws(CallFailure) -> Void) {
        do throws(CallFailure) {
            try body()
        } catch {
            end(call, error.status)
        }
    }

    // MARK: requests

    /// Sends a request to the replica, whose answer ends the call.
    ///
    /// - Parameter message: the same in the bytes of its client, which go on to the leader as they are.
    func submit(
        _ call: any ServiceCall, _ body: ReplicaRequest.Body, _ message: [UInt8],
        purpose: CallTable.Purpose = .unary
    ) throws(CallFailure) {
        try submit(call, body, message.count, encoded: message, purpose: purpose)
    }

    /// The same for a request that this member made, or changed.
    func submit(
        _ call: any ServiceCall, _ body: ReplicaRequest.Body, _ byteCount: Int,
        encoded: [UInt8] = [], purpose: CallTable.Purpose = .unary
    ) throws(CallFailure) {
        try refuseIfStalled(call, body)
        guard byteCount + RouterLimits.proposalOverheadBytes <= context.limits.requestBytesMax
        else {
            // Otherwise the cause is --max-request-bytes, and more memory would not help.
            if context.limits.requestBytesMax >= context.limits.responseBytesMax {
                context.note(.tooLarge, of: call)
            }
            throw CallFailure(.requestTooLarge)
        }
        // A login proves itself by its password: the token that Go's client sends along may have ended.
        var principal = Principal.anonymous
        if case .login = purpose {} else { principal = try auth.principal(of: call.credentials) }
        // What is vital has places of its own.
        let kind = body.kind
        let load = kind.isHighPriority ? nil : call.load
        let isLightlyLoaded = load?.isLightlyLoaded ?? false
        let isBurst = (body.isKeepAlive ? call.load?.isKeepAliveBurst : load?.isBurst) ?? false
        if !kind.isHighPriority { try admitWaiting(call) }
        let ticket = table.insert(
            call, purpose, deadline: requestDeadline, leaderlessPeriod: context.status.leaderlessPeriod,
            isProposal: kind.isLogged && !kind.changesMembers, load: load, byteCount: byteCount)
        var request = ReplicaRequest(
            origin: .call(ticket), body: body, byteCount: byteCount, principal: principal,
            encoded: encoded)
        (request.isLightlyLoaded, request.isBurst) = (isLightlyLoaded, isBurst)
        // Before the call ends, by more than a turn of the replica takes: nothing may come of a request whose client
        // was told that it can be sent again.
        let expires = context.environment.now.advanced(
            milliseconds: context.limits.requestTimeoutMilliseconds * 15 / 16)
        request.expires = min(expires, call.expires ?? expires)
        context.environment.submit(request)
        chargeWaiting()
        scheduleSweep()
    }

    private func admitWaiting(_ call: any ServiceCall) throws(CallFailure) {
        // The calls of a connection with few are bounded by the transport, and by the replica's queue.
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
    }

    /// Refuses what the leader would carry out, and this member could not answer: its own state has to have come as
    /// far.
    ///
    /// That a lease lives can be told at once, and what nobody waits for needs no answer.
    private func refuseIfStalled(
        _ call: any ServiceCall, _ body: ReplicaRequest.Body
    ) throws(CallFailure) {
        guard context.status.isStalled, !body.isKeepAlive,
            !call.isCleanup
        else { return }
        throw CallFailure(.noLeader)
    }

    /// The call that an answer is for, which then waits no more; nil if it timed out.
    func take(_ ticket: CallTicket) -> (call: any ServiceCall, purpose: CallTable.Purpose)? {
        guard let (call, purpose, _) = table.take(ticket) else { return nil }
        chargeWaiting()
        return (call, purpose)
    }

    /// A request of a call, or a question for a read index, has failed.
    func requestFailed(_ ticket: CallTicket, _ status: RPCStatus) {
        if ReadBatcher.owns(ticket) {
            context.status.counts.failedReadIndexes.add(1)
            for read in takeReads(ticket) { end(read.call, status) }
            return
        }
        guard let (call, _, isProposal) = table.take(ticket) else { return }
        chargeWaiting()
        if let shortage = MemoryShortage(status) { context.note(shortage, of: call) }
        if isProposal, status.code == .unavailable { context.status.countFailedProposals(1) }
        end(call, status)
    }

    // MARK: linearizable reads

    /// Runs `read` when the published state is known to include every write acknowledged before now (G7).
    package func whenLinearizable(
        _ call: any ServiceCall, _ read: @escaping () throws(CallFailure) -> Void
    ) throws(CallFailure) {
        #if SIMULATION
            if ServerBug.localRead.isPlanted { return try read() }
        #endif
        if context.status.readsLocally { return try read() }
        guard !context.status.isStalled else { throw CallFailure(.noLeader) }
        try admitWaiting(call)
        let waiting = ReadBatcher.Read(
            call: call,
            run: { [self] in attemptIfOpen(call, read) }, deadline: requestDeadline)
        context.status.countRead()
        if let ticket = reads.add(waiting, turn: context.environment.turn) { requestReadIndex(ticket) }
        chargeWaiting()
        scheduleSweep()
    }

    /// Runs a read that has waited, unless its client has left.
    func attemptIfOpen(_ call: any ServiceCall, _ read: () throws(CallFailure) -> Void) {
        // Nobody else may learn that its client has left.
        guard call.isOpen else { return onFailure(call, .none) }
        attempt(call, read)
    }

    private func requestReadIndex(_ ticket: CallTicket) {
        readIndexRequestTime = context.environment.now
        context.environment.submit(
            ReplicaRequest(ticket: ticket, body: .readIndex, byteCount: 0))
    }

    /// The reads of a question may run.
    func readIndexApplied(_ ticket: CallTicket) {
        let waited = context.environment.now.since(readIndexRequestTime)
        if waited >= LoopCounts.slowReadIndexMilliseconds {
            context.status.counts.slowReadIndexes.add(1)
        }
        run(takeReads(ticket)[...])
    }

    /// The reads of a question that was answered, or refused; others may be asked for now.
    private func takeReads(_ ticket: CallTicket) -> [ReadBatcher.Read] {
        let taken = reads.take(ticket)
        chargeWaiting()
        if let next = reads.next(turn: context.environment.turn) { requestReadIndex(next) }
        return taken
    }

    /// Runs reads that waited together, however many.
    ///
    /// After so many bytes of answers, or so much time, their clients are written to, and what they leave unread is
    /// bounded, before the next are read.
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

    /// Does work away from this loop and goes on with what came of it, if the call still is.
    ///
    /// - Parameter slot: where a password is hashed; nil for other work.
    func compute(
        _ call: any ServiceCall, in slot: HashingSlot? = nil,
        _ work: @escaping @Sendable () -> [UInt8]?,
        then next: @escaping ([UInt8]?) throws(CallFailure) -> Void
    ) throws(CallFailure) {
        // So the place hears of the call's end.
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

    // MARK: time

    private var requestDeadline: Tick {
        context.environment.now.advanced(milliseconds: context.limits.requestTimeoutMilliseconds)
    }

    // Looks for calls that have waited too long, as long as any wait.
    private func scheduleSweep() {
        guard !isSweeping else { return }
        isSweeping = true
        context.environment.after(milliseconds: Self.sweepMilliseconds) { [self] in
            isSweeping = false
            let now = context.environment.now
            for (call, purpose, leaderlessPeriod, isProposal) in table.takeExpired(now: now) {
                if isProposal { context.status.countFailedProposals(1) }
                end(call, timeoutError(purpose, leaderlessPeriod).status)
            }
            let lateReads = reads.takeExpired(now: now)
            if !lateReads.isEmpty { context.status.counts.addMissedReadIndex() }
            for read in lateReads { end(read.call, EtcdError.timeout.status) }
            chargeWaiting()
            if table.count + reads.count > 0 { scheduleSweep() }
        }
    }

    // What etcd says depends on whether anybody leads (G8). Go's client repeats a request whose deadline was exceeded
    // here and not there, writes too: that is said only of what nobody can have carried out.
    private func timeoutError(_ purpose: CallTable.Purpose, _ leaderlessPeriod: Int?) -> EtcdError {
        switch purpose {
        case .unary, .login, .compaction:
            leaderlessPeriod != nil && leaderlessPeriod == context.status.leaderlessPeriod
                ? .contextDeadlineExceeded : .timeout
        case .stream: context.status.leader == 0 ? .noLeader : .timeout
        }
    }
}
