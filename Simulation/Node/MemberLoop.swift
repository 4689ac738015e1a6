// MemberLoop.swift: one event loop of a member with its services, on virtual time.
// Belongs here: timers, the mailbox, submitting requests. Never here: the services' logic (Services/API).
// Source: Server/Loops/LoopSet.swift and LoopRuntime.swift.

@testable import Calls
import Storage

@testable import Etcd
@testable import Member
@testable import Services

struct LoopDependencies {
    unowned(unsafe) let world: World
    unowned(unsafe) let node: SimulatedNode
    let identity: Identity
    let status: SharedStatus
    let pages: PageStore
    let seed: UInt64
    let auth: AuthSettings
    let memory: ClientMemory
}

final class MemberLoop: LoopEnvironment {
    private let processNumber: Int
    private unowned(unsafe) let world: World
    private unowned(unsafe) let node: SimulatedNode
    private let index: Int
    private var random: RandomStream
    private var outgoing: [ReplicaRequest] = []
    private(set) var turn: UInt64 = 0
    private var isFlushScheduled = false
    private(set) var eventBytesWaiting = 0
    private var services: RequestRouter?
    private let dependencies: LoopDependencies
    /// The account that the services and client connections charge their memory to.
    let memory: MemoryAccount
    /// If memory is limited, most clients share this connection, so that their requests form bursts.
    let sharedConnection = ConnectionLoad()

    init(_ dependencies: LoopDependencies, index: Int) {
        self.dependencies = dependencies
        self.index = index
        memory = MemoryAccount(dependencies.memory)
        world = dependencies.world
        node = dependencies.node
        processNumber = dependencies.node.starts
        random = RandomStream(seed: dependencies.seed, .node, number: UInt64(index))
    }

    /// The owning process; nil once it has exited.
    private var process: MemberProcess? { node.running(processNumber) }

    /// The request router, created on first use.
    var router: RequestRouter {
        if let services { return services }
        let store = LoopStore(pages: dependencies.pages) { _ in }
        var limits = RouterLimits()
        limits.version = Product.etcdVersion
        limits.auth = dependencies.auth
        limits.quotaBytes = world.quotaBytes
        let budget = world.setup.memoryBudget(at: node.machine)
        limits.constrain(to: budget, loops: world.setup.loopCount)
        limits.partsEncodedBytesMax = min(
            limits.partsEncodedBytesMax, world.setup.partsEncodedBytesMax)
        if let process {
            limits.electionTimeoutMilliseconds = process.settings.electionTimeoutMilliseconds
        }
        let context = ServiceContext(
            identity: dependencies.identity, limits: limits, status: dependencies.status,
            store: store,
            environment: self, loop: Int32(index), pages: dependencies.pages, memory: memory)
        let hub = WatchHub(
            identity: dependencies.identity, status: dependencies.status, store: store,
            environment: self,
            loop: Int32(index), fragmentBytesMax: world.setup.fragmentBytesMax,
            progressMilliseconds: world.setup.progressMilliseconds, memory: memory)
        hub.limits = world.setup.watchLimits
        hub.constrain(to: budget, loops: world.setup.loopCount)
        let made = RequestRouter(context: context, watches: hub)
        services = made
        return made
    }

    /// Releases the services, breaking their retain cycle with this loop.
    func close() {
        services?.abandon()
        services = nil
    }

    // MARK: LoopEnvironment

    var now: Tick { node.clock.tick(at: world.now) }

    var nonce: UInt64 { random.next() }

    // The epoch is arbitrary, like that of `NodeClock`.
    var wallClockSeconds: Int64 { Int64(world.now.microseconds / 1_000_000) }

    func compute(
        _ work: @escaping @Sendable () -> [UInt8]?, then done: @escaping ([UInt8]?) -> Void
    ) -> Bool {
        let delay = world.processRandom.within(1...Self.computeMicrosecondsMax)
        process?.after(microseconds: delay) { _ in done(work()) }
        return true
    }

    /// The maximum simulated time to hash a password on a worker thread.
    private static let computeMicrosecondsMax: UInt64 = 200_000

    func later(_ body: @escaping () -> Void) {
        process?.after(microseconds: 1) { _ in body() }
    }

    func after(milliseconds: UInt64, _ body: @escaping () -> Void) {
        wait(until: now.advanced(milliseconds: milliseconds), body)
    }

    /// Runs `body` once the machine's clock reaches `tick`; polls each second, because the clock may freeze or thaw.
    private func wait(until tick: Tick, _ body: @escaping () -> Void) {
        let next = world.now.after(microseconds: .seconds(1))
        process?.at(min(node.clock.moment(of: tick, now: world.now), next)) { [self] _ in
            if now >= tick { body() } else { wait(until: tick, body) }
        }
    }

    func submit(_ request: ReplicaRequest) {
        outgoing.append(request)
        guard !isFlushScheduled else { return }
        isFlushScheduled = true
        process?.after(microseconds: 1) { [self] _ in flush() }
    }

    private func flush() {
        isFlushScheduled = false
        turn += 1
        guard let process, !outgoing.isEmpty else { return }
        process.add(&outgoing)
        let tooMany = outgoing
        outgoing = []
        for request in tooMany {
            guard case .call(let ticket) = request.origin else { continue }
            router.take(.failure(ticket, EtcdError.tooManyRequests.status))
        }
    }

    // MARK: the mailbox

    /// Delivers the replica's messages after a random delay, as if they crossed threads.
    func receive(_ messages: [LoopMessage]) {
        for case .events(let events) in messages { eventBytesWaiting += events.byteCount }
        var delay = world.processRandom.within(1...world.setup.turnMicroseconds)
        if world.buggify.fires(.lateDelivery) {
            delay += world.buggify.draw(0...Self.lateMicrosecondsMax)
        }
        // Deliveries stay in order.
        lastDelivery = max(
            lastDelivery.after(microseconds: 1), world.now.after(microseconds: delay))
        process?.at(lastDelivery) { [self] _ in
            for message in messages {
                if case .events(let events) = message { eventBytesWaiting -= events.byteCount }
                router.take(message)
            }
            router.checkInvariants()
        }
    }

    private var lastDelivery = Moment.zero

    /// The maximum delay that the buggify point `lateDelivery` adds.
    static let lateMicrosecondsMax: UInt64 = .milliseconds(200)
}
