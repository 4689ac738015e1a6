// SimulatedCall.swift: a client's gRPC call to a member over a simulated connection.
// Belongs here: delays, connection failures. Never here: requests (the clients), responses (Services/API).
// Invariant: messages reach the client in order, and none after the final status.

@testable import Calls
@testable import Etcd
@testable import Member
@testable import Services

/// One call, holding both the server's and the client's state.
final class SimulatedCall: ServiceCall {
    unowned(unsafe) let world: World
    let machine: Int
    let method: Method
    /// The number of the process that accepted the call.
    private var processNumber: Int?
    /// The services' per-call state.
    var work = CallWork.none
    var charge: MemoryCharge?
    var load: ConnectionLoad? {
        guard world.setup.memoryLimits != nil else { return nil }
        return (owner ?? 0) % 8 == 0 ? ConnectionLoad() : loop?.sharedConnection
    }
    let credentials: Credentials
    /// Whether the call must fail when the member has no leader (Rules.md G9).
    let needsLeader: Bool
    var bufferedBytes: Int { sentBytes * world.setup.bufferWeight }
    /// The bytes sent that the client has not read yet.
    private var sentBytes = 0
    /// Whether the server can still send on the call.
    private(set) var isOpen = true {
        // Release the memory charge now, because the simulator keeps a closed call longer than the server does.
        didSet { charge = nil }
    }
    var isListening: Bool { client != nil }
    /// Whether the request has reached the member, and so may have been executed.
    private(set) var isDelivered = false
    /// The bytes received so far of a message that is sent in parts, and its total length.
    private var parts: [UInt8] = []
    private var partsExpected = 0
    /// The bytes of the current multipart message that the member has not sent yet.
    private var partBytesLeft = 0
    private var lastArrival = Moment.zero
    private var lastRequestArrival = Moment.zero
    /// The client's callbacks, which retain the client; nil once the call is canceled or finished.
    private var client: (onMessage: ([UInt8]) -> Void, onEnd: (RPCStatus) -> Void)?
    private var loop: MemberLoop?
    /// The calling client's index in `ClientLinks`; nil if the call is not subject to client faults.
    let owner: Int?
    /// Whether a request was sent during a partition; such a request is delivered even if the client has canceled.
    private var wasHeldBack = false

    init(
        world: World, machine: Int, method: Method, token: String? = nil, needsLeader: Bool = false,
        onMessage: @escaping ([UInt8]) -> Void,
        onEnd: @escaping (RPCStatus) -> Void
    ) {
        self.world = world
        self.machine = machine
        self.method = method
        self.needsLeader = needsLeader
        owner = world.clients.links.current
        credentials = Credentials(token: token, commonName: Self.administrator)
        client = (onMessage, onEnd)
    }

    /// The common name in every client's certificate; a token takes precedence over it.
    private static let administrator = "root"

    /// The status message of a call that no member accepted.
    static let refused = "connection refused"

    /// The process that accepted the call; nil before that, and after the process exits.
    private var process: MemberProcess? {
        processNumber.flatMap { world.nodes[machine].running($0) }
    }

    func isTaken(by process: MemberProcess) -> Bool {
        process.node.machine == machine && process.number == processNumber
    }

    // MARK: the client's side

    /// Sends a message to the member; the first one opens the call.
    func request(_ message: [UInt8]) {
        world.trace.mix(message)
        wasHeldBack = wasHeldBack || world.clients.links.isCut(owner, machine)
        lastRequestArrival = max(lastRequestArrival.after(microseconds: 1), nextArrival())
        world.schedule(at: lastRequestArrival) { [self] in deliver(message) }
    }

    /// Cancels the call; the client receives no further callbacks.
    func cancel() {
        guard isListening else { return }
        client = nil
        lastRequestArrival = max(lastRequestArrival, nextArrival())
        world.schedule(at: lastRequestArrival) { [self] in
            isOpen = false
            if process != nil { loop?.router.cancel(work) }
            work = .none
            loop = nil
        }
    }

    /// Breaks the reference cycles with the client and the services when the world is torn down.
    func abandon() {
        isOpen = false
        client = nil
        work = .none
        loop = nil
    }

    private func latency() -> UInt64 { 50 + world.clientRandom.heavyTail(mean: 100) }

    /// The arrival time of a request that is sent now.
    private func nextArrival() -> Moment {
        world.clients.links.arrival(owner, machine, after: latency())
    }

    /// An upper bound on the normal latency, in microseconds; `heavyTail` is capped at 80 times its mean.
    static let latencyMax: UInt64 = 10_000

    private func deliver(_ message: [UInt8]) {
        let node = world.nodes[machine]
        guard !world.isPaused(node) else {
            return node.parked.append { [self] in deliver(message, to: node) }
        }
        deliver(message, to: node)
    }

    private func deliver(_ message: [UInt8], to node: SimulatedNode) {
        guard isListening || process != nil || wasHeldBack else { return }
        if process == nil {
            guard !isDelivered, let running = node.process, running.servesClients
            else { return end(RPCStatus(.unavailable, Self.refused)) }
            processNumber = running.number
            loop = running.loops[world.clientRandom.below(running.loops.count)]
            isDelivered = true
            withRouter { $0.start(self, method, needsLeader: needsLeader) }
        }
        withRouter { $0.receive(self, method, message) }
    }

    /// Runs `body` with the member's router, if the call is open and its process is alive.
    private func withRouter(_ body: (RequestRouter) -> Void) {
        guard isOpen, process != nil, let loop else { return }
        body(loop.router)
    }

    /// Terminates a streaming call because the member is shutting down.
    func endStream() {
        guard isOpen, method.kind != .unary else { return }
        loop?.router.cancel(work)
        finish(RPCStatus(.unavailable, "etcdserver: server stopped"))
    }

    /// Resets the connection; the client notices at once, and the member after the link's latency.
    func reset() {
        guard let listener = client else { return }
        cancel()
        world.clients.links.run(owner) {
            listener.onEnd(RPCStatus(.unavailable, "connection lost"))
        }
    }

    /// Fails the call because the member's process has exited.
    func connectionLost() {
        isOpen = false
        // Break the reference cycle between the call and the services.
        work = .none
        loop = nil
        end(RPCStatus(.unavailable, "connection lost"))
    }

    private func end(_ status: RPCStatus) {
        arrive(after: latency()) { [self] in
            guard let listener = client else { return }
            client = nil
            listener.onEnd(status)
        }
    }

    private func arrive(after delay: UInt64, _ body: @escaping () -> Void) {
        lastArrival = max(
            lastArrival.after(microseconds: 1),
            world.clients.links.arrival(owner, machine, after: delay))
        guard let owner else { return world.schedule(at: lastArrival, body) }
        world.schedule(at: lastArrival) { [self] in world.clients.links.run(owner, body) }
    }

    // MARK: ServiceCall, the server's side

    func send(_ message: consuming [UInt8]) {
        if partBytesLeft != 0 {
            world.fail(
                "whole message", "n\(machine) sent a response to \(method) in the middle of another"
            )
        }
        let bytes = message
        transmit(bytes, isPart: false)
    }

    private func transmit(_ bytes: [UInt8], isPart: Bool) {
        world.trace.mix(bytes)
        sentBytes += bytes.count
        let memory = loop?.memory
        memory?.charge(bytes.count)
        if let process { world.invariants.checkMemory(process) }
        let length = partsExpected
        var delay = latency()
        if method == .watch, world.buggify.fires(.idleWatcher) {
            delay += world.buggify.draw(0...UInt64.seconds(4))
        }
        let isSlowReader = (owner ?? 0) % 2 == 1 && !world.buggify.isOver
        if world.setup.unreadMicroseconds > 0, method == .watch || isPart, isSlowReader {
            delay += world.clientRandom.within(0...world.setup.unreadMicroseconds)
        }
        arrive(after: delay) { [self] in
            sentBytes -= bytes.count
            memory?.charge(-bytes.count)
            if isPart { receive(part: bytes, of: length) } else { client?.onMessage(bytes) }
            if sentBytes == 0, isOpen, process != nil {
                loop?.router.drained(work)
            }
        }
    }

    func beginMessage(length: Int) {
        partsExpected = length
        partBytesLeft = length
    }

    func sendPart(_ bytes: consuming [UInt8]) {
        let part = bytes
        partBytesLeft -= part.count
        transmit(part, isPart: true)
    }

    private func receive(part: [UInt8], of length: Int) {
        guard isListening else { return }
        parts += part
        guard parts.count == length else { return }
        let message = parts
        parts = []
        world.marks.reach(.answerInParts)
        client?.onMessage(message)
    }

    func finish(_ status: RPCStatus) {
        guard isOpen else { return }
        // Streams with a token are not checked, because they can also end when the token becomes invalid.
        if method == .watch, credentials.token == nil, let process {
            world.checkEnd(ofStreamOn: process, needsLeader: needsLeader, status)
        }
        isOpen = false
        work = .none
        guard partBytesLeft != 0 else { return end(status) }
        if status.code == .ok {
            world.fail(
                "whole message",
                "n\(machine) truncated its response to \(method) by \(partBytesLeft) bytes")
        }
        // A client sees a truncated message only as a stream reset, not as the real status.
        end(RPCStatus(.internal, "stream reset"))
    }

    // Simulated clients never send enough to need backpressure.
    func pauseReceiving() {}
    func resumeReceiving() {}
}
