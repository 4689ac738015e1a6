// LoopContext.swift: what all connections of one event loop share: handlers, the turn's end, the
// deadline timer. Belongs here: once-per-turn work. Never here: anything of one connection. A turn:
// sockets are read, handlers called, answers queued; then, in a task that runs after all sockets of
// the turn, `endOfTurn` is called once and each connection with something to say writes once.
// Owner: its event loop. `register`, `markDirty`, `arm` and `touchRPC` are called on it only.

package import Calls
package import NIOCore

// Guarded by its event loop.
package final class LoopContext: @unchecked Sendable {
    let eventLoop: any EventLoop
    let index: Int
    let rpc: any RPCHandler
    let http: any HTTPHandler
    let methods: MethodTable
    let counters: TransportCounters
    let limits: LoopLimits
    let memory: MemoryAccount
    let report: @Sendable (TransportEvent) -> Void

    /// Frames of the connection that is being flushed.
    // Unchecked as in HTTP2Connection.swift.
    @exclusivity(unchecked) var output: ByteBuffer
    /// What the TLS connections of the loop share.
    let tlsBuffers = TLSBuffers()
    private(set) var connections: [HTTP2Connection] = []
    /// Of the connections over HTTP/1.1 and WebSockets, those whose clients have answers to read.
    private(set) var accounts: [ObjectIdentifier: any ResponseHolder] = [:]
    /// Calls, unsent bytes of answers, and bytes of incomplete requests of all connections.
    var callCount = 0 {
        didSet { memory.chargeLongLived((callCount - oldValue) * Limits.callBytes) }
    }
    var bufferedBytes = 0 {
        didSet { memory.charge(bufferedBytes - oldValue) }
    }
    var partialBytes = 0 {
        didSet { memory.charge(partialBytes - oldValue) }
    }
    /// Bytes that HTTP/2 connections have written to their channels, and the sockets have not taken.
    var channelBytes = 0 {
        didSet { memory.charge(channelBytes - oldValue) }
    }
    /// Open connections of any protocol.
    var connectionCount = 0
    /// Whether a check for slow clients is scheduled.
    var isWatchingClients = false
    /// Bytes of requests over HTTP/1.1 that wait for the answers to those before them.
    var pipelinedBytes = 0 {
        didSet { memory.charge(pipelinedBytes - oldValue) }
    }
    /// Answers over HTTP/1.1 that are not given or not written to their end.
    var pendingResponses = 0
    private var dirty: [HTTP2Connection] = []
    private var flushing: [HTTP2Connection] = []
    /// Connections that held back the answer to a ping when they were last looked at, or have since.
    private(set) var pinged: [HTTP2Connection] = []
    private var isTurnScheduled = false
    private var turnStartTime: Int64 = 0
    private var isEndingTurn = false
    private var isRPCTouched = false
    private var armedDeadline = UInt64.max
    private var deadlineTask: Scheduled<Void>?
    private var overloadReports = RateWindow()
    private var nextCallsReport: Int64 = .min

    package init(
        eventLoop: any EventLoop, index: Int, methods: MethodTable, rpc: any RPCHandler,
        http: any HTTPHandler, counters: TransportCounters, limits: LoopLimits = LoopLimits(),
        memory: ClientMemory = ClientMemory(),
        report: @escaping @Sendable (TransportEvent) -> Void
    ) {
        self.eventLoop = eventLoop
        self.index = index
        self.rpc = rpc
        self.http = http
        self.methods = methods
        self.counters = counters
        self.limits = limits
        self.memory = MemoryAccount(memory)
        self.report = report
        self.output = ByteBufferAllocator().buffer(capacity: Limits.outputBufferBytes)
    }

    /// Reports an event that ended, or will end, a connection.
    func reportFailure(_ event: TransportEvent) {
        counters.failed()
        report(event)
    }

    /// The loop's monotonic clock.
    var nowNanoseconds: Int64 { Int64(eventLoop.now.uptimeNanoseconds) }

    /// Whether answers are still to be given or written.
    var isBusy: Bool { pendingResponses > 0 || connections.contains { $0.isBusy } }

    func register(_ connection: HTTP2Connection) {
        connection.slot = connections.count
        connections.append(connection)
    }

    func unregister(_ connection: HTTP2Connection) {
        guard connection.slot >= 0 else { return }
        let last = connections.removeLast()
        if last !== connection {
            connections[connection.slot] = last
            last.slot = connection.slot
        }
        connection.slot = -1
    }

    /// Notes that answers wait for the account's client; `add` calls it for the first of them.
    func register(_ account: WriteAccount) { accounts[ObjectIdentifier(account)] = account }

    func unregister(_ account: WriteAccount) {
        accounts.removeValue(forKey: ObjectIdentifier(account))
    }

    /// Empties the output buffer, which is reused unless the channel still holds its bytes.
    func clearOutput() {
        output.clear(minimumCapacity: Limits.outputBufferBytes)
    }

    /// Has the connection flushed at the end of this turn.
    func markDirty(_ connection: HTTP2Connection) {
        guard !connection.isDirty else { return }
        connection.isDirty = true
        dirty.append(connection)
        scheduleTurn()
    }

    /// Whether a request that comes in parts over HTTP/1.1 may have so many bytes more.
    ///
    /// Less than what HTTP/2 may have, so that one kind of clients can't have the others' requests refused.
    func admitsPartial(bytes: Int) -> Bool {
        partialBytes + bytes <= limits.partialBytesMax / 4 * 3
    }

    /// Whether so many bytes more may wait for earlier answers over HTTP/1.1.
    func admitsPipelined(bytes: Int) -> Bool {
        pipelinedBytes + bytes <= limits.pipelinedBytesMax && memory.admitsLarge(bytes)
    }

    /// Whether a client may make one more call.
    ///
    /// Where there are too many only clients with few can: those whose calls are idle keep nobody else out.
    func admitsCall(of connection: HTTP2Connection) -> Bool {
        let hasFew = connection.calls.count < Limits.fewCalls
        // A few calls are always admitted, so that an open connection can renew its leases.
        guard
            connection.calls.count < Limits.guaranteedCalls
                || (hasFew
                    ? memory.admits(request: Limits.callBytes, isLightlyLoaded: true)
                    : memory.admits(longLived: Limits.callBytes, isLightlyLoaded: false))
        else {
            memory.memory.record(.streamRefused, client: connection.peer.address)
            return false
        }
        guard callCount >= limits.callsMax else { return true }
        reportCalls()
        return hasFew && callCount < 2 * limits.callsMax
    }

    private func reportCalls() {
        let now = nowNanoseconds
        guard now >= nextCallsReport,
            let busiest = connections.max(by: { $0.calls.count < $1.calls.count })
        else { return }
        nextCallsReport = now + Limits.shortageReportNanoseconds
        report(.callsRefused(peer: busiest.peer.address, calls: busiest.calls.count))
    }

    /// Has `endOfTurn` called at the end of this turn.
    func touchRPC() {
        isRPCTouched = true
        scheduleTurn()
    }

    /// Has the bounds of all connections looked at when this turn ends.
    func scheduleTurn() {
        guard !isTurnScheduled else { return }
        isTurnScheduled = true
        // What the end of a turn schedules runs before any socket is looked at, and belongs to that turn.
        if !isEndingTurn { turnStartTime = nowNanoseconds }
        eventLoop.execute { self.endTurn() }
    }

    private func endTurn() {
        isTurnScheduled = false
        isEndingTurn = true
        defer { isEndingTurn = false }
        if isRPCTouched {
            isRPCTouched = false
            rpc.endOfTurn()
        }
        swap(&dirty, &flushing)
        for connection in flushing { connection.flush() }
        flushing.removeAll(keepingCapacity: true)
        shedLoad()
        if bufferedBytes + partialBytes + channelBytes > 0 { watchClients() }
    }

    /// Takes from the connections that hold most, once all together hold more than they may: no client can
    /// keep the others out by what it does not read, or does not send.
    private func shedLoad() {
        // Down to where there is some room, so that the next calls are not refused.
        if bufferedBytes > limits.outputBytesMax {
            // As of the turn's beginning: while the loop is at work, no client can take anything.
            dropResponses(
                of: responseHolders.filter { $0.isSlow(at: turnStartTime) },
                until: limits.outputBytesMax / 4 * 3)
        }
        // Calls are refused only above this, so clients that read just enough keep nobody out either.
        if bufferedBytes > limits.burstBytesMax {
            dropResponses(of: responseHolders, until: limits.burstBytesMax / 4 * 3)
        }
        if partialBytes > limits.partialBytesMax {
            let targetBytes = limits.partialBytesMax / 4 * 3
            for connection in connections.sorted(by: { $0.partialBytes > $1.partialBytes })
            where partialBytes > targetBytes {
                reportOverload(
                    connection, "\(connection.partialBytes) bytes of requests are incomplete")
                memory.memory.record(.requestRefused, client: connection.peer.address)
                connection.refuseIncomplete(until: targetBytes)
            }
        }
    }

    var responseHolders: [any ResponseHolder] {
        (connections as [any ResponseHolder]) + accounts.values
    }

    private func dropResponses(of holders: [any ResponseHolder], until targetBytes: Int) {
        for holder in holders.sorted(by: { $0.bufferedBytes > $1.bufferedBytes })
        where bufferedBytes > targetBytes && holder.bufferedBytes > 0 {
            reportOverload(holder, "\(holder.bufferedBytes) bytes of responses are unread")
            memory.memory.record(.slowClient, client: holder.peer.address)
            holder.dropResponses(until: targetBytes)
        }
    }

    private func reportOverload(_ connection: any ResponseHolder, _ reason: String) {
        guard overloadReports.admit(at: nowNanoseconds, max: 1) else { return }
        report(.overloaded(peer: connection.peer.address, reason: reason))
    }

    /// Has the answer to a ping sent in time, with those of other connections, if much data do not bring it along
    /// before.
    ///
    /// Go's clients ping whenever they read data while none of their pings is under way. Where little is sent,
    /// at a steady pace, the pings and their answers would cost as much as the data.
    func holdPing(of connection: HTTP2Connection) {
        guard !connection.isPinged else { return }
        connection.isPinged = true
        pinged.append(connection)
        if pinged.count == 1 { acknowledgePings(after: Limits.pingHoldNanoseconds) }
    }

    private func acknowledgePings(after nanoseconds: Int64) {
        eventLoop.scheduleTask(in: .nanoseconds(nanoseconds)) { self.acknowledgePings() }
    }

    private func acknowledgePings() {
        let step = Limits.pingHoldNanoseconds / 2
        let now = nowNanoseconds
        let pending = pinged
        pinged = []
        for connection in pending {
            // What has waited for less than a step may wait for one more.
            if let ping = connection.heldPing, now - ping.arrival < step {
                pinged.append(connection)
                continue
            }
            connection.isPinged = false
            if connection.acknowledgeHeldPing() { markDirty(connection) }
        }
        if !pinged.isEmpty { acknowledgePings(after: step) }
    }

    /// Wakes the loop when a deadline passes.
    func arm(_ deadline: UInt64) {
        guard deadline < armedDeadline else { return }
        armedDeadline = deadline
        deadlineTask?.cancel()
        deadlineTask = eventLoop.scheduleTask(deadline: .uptimeNanoseconds(deadline)) {
            self.expireCalls()
        }
    }

    private func expireCalls() {
        armedDeadline = .max
        let now = eventLoop.now.uptimeNanoseconds
        var next = UInt64.max
        for connection in connections { next = min(next, connection.expireCalls(at: now)) }
        if next != .max { arm(max(next, now + Limits.deadlineStepNanoseconds)) }
    }
}
