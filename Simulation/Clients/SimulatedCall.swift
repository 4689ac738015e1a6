// SimulatedCall.swift: a call of a client on a member, as a connection would carry it.
// Belongs here: delays, what breaks it. Never here: what is asked (the clients), what is answered (Services/API).
// Invariant: messages reach the client in order, and none after the end.

@testable import Calls
@testable import Etcd
@testable import Member
@testable import Services

/// One call; the server's end and the client's end in one.
final class SimulatedCall: ServiceCall {
    unowned(unsafe) let world: World
    let machine: Int
    let method: Method
    /// The number of the process that took it.
    private var processNumber: Int?
    /// What the services keep with the call.
    var work = CallWork.none
    var charge: MemoryCharge?
    var load: ConnectionLoad? {
        guard world.setup.memoryLimits != nil else { return nil }
        return (owner ?? 0) % 8 == 0 ? ConnectionLoad() : loop?.sharedConnection
    }
    /// What the client proves itself with.
    let credentials: Credentials
    /// The client wants to be told when there is no leader any more (G9).
    let needsLeader: Bool
    var bufferedBytes: Int { sentBytes * world.setup.bufferWeight }
    /// What the client has not taken yet.
    private var sentBytes = 0
    /// The server's end can still answer.
    private(set) var isOpen = true {
        // Its client keeps it longer than a connection would.
        didSet { charge = nil }
    }
    /// The client still listens.
    var isListening: Bool { client != nil }
    /// The request has reached the member: whatever happens then, it may have been carried out.
    private(set) var isDelivered = false
    /// What has reached the client of a message that comes in parts, and how long that is.
    private var parts: [UInt8] = []
    private var partsExpected = 0
    /// Bytes of it that the member has not sent yet.
    private var partBytesLeft = 0
    private var lastArrival = Moment.zero
    private var lastRequestArrival = Moment.zero
    /// The client's end, which holds the client; nil from the moment it hears of nothing more.
    private var client: (onMessage: ([UInt8]) -> Void, onEnd: (RPCStatus) -> Void)?
    private var loop: MemberLoop?
    /// Whose it is, as `ClientLinks` counts clients; nil if nothing befalls its client.
    let owner: Int?
    /// The way was cut when something was sent: it arrives all the same, whether or not the client still waits.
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

    /// Whom the certificate of all clients names; a token that comes along counts for more.
    private static let administrator = "root"

    /// The text of the end of a call that no member took.
    static let refused = "connection refused"

    /// The process that took it; nil before, and once it has ended.
    private var process: MemberProcess? {
        processNumber.flatMap { world.nodes[machine].running($0) }
    }

    /// Whether a process has taken the call.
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

    /// The client hangs up: it learns nothing more.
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

    /// The world is over: lets go of both ends, which hold the call themselves.
    func abandon() {
        isOpen = false
        client = nil
        work = .none
        loop = nil
    }

    private func latency() -> UInt64 { 50 + world.clientRandom.heavyTail(mean: 100) }

    /// When the member gets what the client sends now.
    private func nextArrival() -> Moment {
        world.clients.links.arrival(owner, machine, after: latency())
    }

    /// More microseconds than any way takes: `heavyTail` ends at 80 times its mean.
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

    /// Lets the services work on the call.
    private func withRouter(_ body: (RequestRouter) -> Void) {
        guard isOpen, process != nil, let loop else { return }
        body(loop.router)
    }

    /// The member stops: a call that never ends by itself is ended.
    func endStream() {
        guard isOpen, method.kind != .unary else { return }
        loop?.router.cancel(work)
        finish(RPCStatus(.unavailable, "etcdserver: server stopped"))
    }

    /// The connection breaks between client and member: the client learns of it at once, the member a little later.
    func reset() {
        guard let listener = client else { return }
        cancel()
        world.clients.links.run(owner) { listener.onEnd(RPCStatus(.unavailable, "connection lost")) }
    }

    /// The connection is gone.
    func connectionLost() {
        isOpen = false
        // The services hold the call, and are held by it.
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
                "whole message", "n\(machine) sent a response to \(method) in the middle of another")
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
        // What becomes of users' streams depends on their tokens, too.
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
        // Of a message that breaks off a client learns no more than that.
        end(RPCStatus(.internal, "stream reset"))
    }

    // A client of this world never sends so much that it would have to be held back.
    func pauseReceiving() {}
    func resumeReceiving() {}
}
