// LoopContext.swift: the handlers, limits and deadline timer that all connections of one event loop share.
// Belongs here: once-per-turn work. Never here: the state of a single connection.
// In a turn, sockets are read, handlers are called and responses are queued. Then one task calls `endOfTurn` and
// flushes each connection that has output, with one write per connection.
// Owner: its event loop, the only thread that may call `register`, `markDirty`, `arm` and `touchRPC`.

package import Calls
package import NIOCore

// Guarded by its event loop.
package final class LoopContext: @unchecked Sendable {
    let eventLoop: any EventLoop
    let rpc: any RPCHandler
    let http: any HTTPHandler
    let methods: MethodTable
    let counters: TransportCounters
    let limits: LoopLimits
    let memory: MemoryAccount
    let diversion: ClientDiversion
    let report: @Sendable (TransportEvent) -> Void

    /// Frames of the connection that is being flushed.
    ///
    /// Exclusivity checks are disabled for the reason given in HTTP2Connection.swift.
    @exclusivity(unchecked) var output: ByteBuffer
    let tlsBuffers = TLSBuffers()
    private(set) var connections: [HTTP2Connection] = []
    /// The HTTP/1.1 and WebSocket connections that have unsent responses or a large incomplete request.
    private(set) var accounts: [ObjectIdentifier: any ResponseHolder] = [:]
    /// Totals over all connections: open calls, bytes of unsent responses, and bytes of incomplete requests.
    var callCount = 0 {
        didSet { memory.chargeLongLived((callCount - oldValue) * Limits.callBytes) }
    }
    var bufferedBytes = 0 {
        didSet { memory.chargeUnread(bufferedBytes - oldValue) }
    }
    var partialBytes = 0 {
        didSet { memory.charge(partialBytes - oldValue) }
    }
    /// Bytes that HTTP/2 connections have written to their channels, and the sockets have not taken.
    var channelBytes = 0 {
        didSet { memory.chargeUnread(channelBytes - oldValue) }
    }
    /// Open connections of any protocol.
    var connectionCount = 0
    var reserve = ConnectionReserve()
    /// Whether a check for slow clients is scheduled.
    var isWatchingClients = false
    /// Bytes of pipelined HTTP/1.1 requests that wait for earlier responses.
    var pipelinedBytes = 0 {
        didSet { memory.charge(pipelinedBytes - oldValue) }
    }
    /// The number of HTTP/1.1 responses that are not yet produced or not fully written.
    var pendingResponses = 0
    private var dirty: [HTTP2Connection] = []
    private var flushing: [HTTP2Connection] = []
    /// Connections that may have a delayed ping acknowledgment to send.
    private(set) var pinged: [HTTP2Connection] = []
    private var isTurnScheduled = false
    private var isRPCTouched = false
    private var armedDeadline = UInt64.max
    private var deadlineTask: Scheduled<Void>?
    private var nextCallsReport: Int64 = .min

    package init(
        eventLoop: any EventLoop, methods: MethodTable, rpc: any RPCHandler,
        http: any HTTPHandler, counters: TransportCounters, limits: LoopLimits = LoopLimits(),
        memory: ClientMemory = ClientMemory(), diversion: ClientDiversion = ClientDiversion(),
        report: @escaping @Sendable (TransportEvent) -> Void
    ) {
        self.eventLoop = eventLoop
        self.rpc = rpc
        self.http = http
        self.methods = methods
        self.counters = counters
        self.limits = limits
        self.memory = MemoryAccount(memory)
        self.diversion = diversion
        self.report = report
        self.output = ByteBufferAllocator().buffer(capacity: Limits.outputBufferBytes)
    }

    /// Counts and reports an event that closed, or will close, a connection.
    func reportFailure(_ event: TransportEvent) {
        counters.failed()
        report(event)
    }

    var nowNanoseconds: Int64 { Int64(eventLoop.now.uptimeNanoseconds) }

    /// Whether any response has yet to be produced or written.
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

    func register(_ account: WriteAccount) { accounts[ObjectIdentifier(account)] = account }

    func unregister(_ account: WriteAccount) {
        accounts.removeValue(forKey: ObjectIdentifier(account))
    }

    /// Empties the output buffer, which is reused unless the channel still holds its bytes.
    func clearOutput() {
        output.clear(minimumCapacity: Limits.outputBufferBytes)
    }

    /// Schedules a flush of the connection at the end of this turn.
    func markDirty(_ connection: HTTP2Connection) {
        guard !connection.isDirty else { return }
        connection.isDirty = true
        dirty.append(connection)
        scheduleTurn()
    }

    /// Whether incomplete HTTP/1.1 requests may buffer `bytes` more.
    ///
    /// The limit is below that of HTTP/2, so that HTTP/1.1 clients cannot cause HTTP/2 requests to be refused.
    func admitsPartial(bytes: Int) -> Bool {
        partialBytes + bytes <= limits.partialBytesMax / 4 * 3
    }

    /// Whether pipelined HTTP/1.1 requests may buffer `bytes` more.
    func admitsPipelined(bytes: Int) -> Bool {
        pipelinedBytes + bytes <= limits.pipelinedBytesMax && memory.admitsLarge(bytes)
    }

    /// Whether the connection may open another call.
    ///
    /// Above the loop's limit only connections with few calls may, so one client's idle calls cannot block the rest.
    func admitsCall(of connection: HTTP2Connection) -> Bool {
        let hasFew = connection.calls.count < Limits.fewCalls
        // A few calls are always admitted, so that an open connection can renew its leases.
        guard
            connection.calls.count < Limits.guaranteedCalls
                || (hasFew
                    ? memory.admits(request: Limits.callBytes, isLightlyLoaded: true)
                    : memory.admits(longLived: Limits.callBytes, isLightlyLoaded: false))
        else {
            memory.shared.record(.streamRefused, client: connection.peer.address)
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

    /// Schedules a call of the RPC handler's `endOfTurn` at the end of this turn.
    func touchRPC() {
        isRPCTouched = true
        scheduleTurn()
    }

    /// Schedules the end-of-turn task, which flushes connections.
    private func scheduleTurn() {
        guard !isTurnScheduled else { return }
        isTurnScheduled = true
        eventLoop.execute { self.endTurn() }
    }

    private func endTurn() {
        isTurnScheduled = false
        if isRPCTouched {
            isRPCTouched = false
            rpc.endOfTurn()
        }
        swap(&dirty, &flushing)
        for connection in flushing { connection.flush() }
        flushing.removeAll(keepingCapacity: true)
        if bufferedBytes + partialBytes + channelBytes > 0 { watchClients() }
    }

    /// Delays a ping's acknowledgment and batches it with those of other connections, unless enough outgoing data
    /// causes it to be sent earlier.
    ///
    /// Go's gRPC clients ping whenever they receive data and have no ping in flight. With light, steady traffic the
    /// pings and their acknowledgments would cost as much as the data.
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
            // A ping that has been held for less than one step can wait another step within `pingHoldNanoseconds`.
            if let ping = connection.heldPing, now - ping.arrival < step {
                pinged.append(connection)
                continue
            }
            connection.isPinged = false
            if connection.acknowledgeHeldPing() { markDirty(connection) }
        }
        if !pinged.isEmpty { acknowledgePings(after: step) }
    }

    /// Sets the timer that expires calls to `deadline`, unless it is already set to an earlier time.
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
