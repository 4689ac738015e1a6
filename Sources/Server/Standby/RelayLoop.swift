// RelayLoop.swift: runs the relay of a standby's member on an event loop.
// Belongs here: when it steps, its metrics and log lines. Never here: any decision (Standby/Relay).

internal import Calls
internal import Etcd
internal import Host
internal import Logging
internal import Machine
internal import Member
internal import NIOCore
internal import Services
internal import Settings
internal import Standby
internal import Storage
internal import Synchronization

/// Starts once its member has a source.
final class RelayLoop: RelayHost, @unchecked Sendable {
    // @unchecked Sendable: every var is confined to `loop`.

    /// The first is the longest time for which a member that relays can miss a hold.
    private static let timerMilliseconds: (active: Int64, idle: Int64) = (10, 250)
    /// The client's own deadline is not passed on, because the source would leave more outcomes unknown.
    private static let timeoutMilliseconds = 10_000
    private static let windowBytes: Int32 = 8 << 20

    private let identity: Identity
    private let pages: PageStore
    private let inbox: ReplicaInbox
    private let metrics: StandbyMetrics
    private let failures: RateLimitedWarning
    /// Held while an outcome is posted, because the clients' loops may be gone once `stop` has returned.
    private let isStopped = Mutex(false)
    private let hasStarted = Atomic<Bool>(false)
    private var options: StandbyOptions?
    private var relay: SourceRelay?
    private var calls: [SourceRelay.Call] = []
    private var isStepDue = false
    private var timer: Scheduled<Void>?

    init(
        of identity: Identity, pages: PageStore, inbox: ReplicaInbox, metrics: StandbyMetrics,
        logger: Logger
    ) {
        self.identity = identity
        self.pages = pages
        self.inbox = inbox
        self.metrics = metrics
        failures = RateLimitedWarning(logger)
    }

    /// Its thread starts with the first use.
    private var loop: any EventLoop { SourceChannel.relayLoop }

    var isStarted: Bool { hasStarted.load(ordering: .acquiring) }

    /// Calls must not overlap.
    func follow(_ options: StandbyOptions) {
        guard options.settings.isOn || isStarted else { return }
        hasStarted.store(true, ordering: .releasing)
        loop.execute { [self] in
            guard !isStopped.withLock({ $0 }) else { return }
            self.options = options
            if let relay { return relay.follow(options) }
            relay = SourceRelay(
                options, member: identity.member, pages: pages, status: inbox.status, host: self)
            tick()
        }
        inbox.status.relay.hasSource = options.settings.isOn
    }

    /// Does not wait long for a loop that a disk has blocked.
    func stop() {
        isStopped.withLock { $0 = true }
        guard isStarted else { return }
        let ended = StopSignal()
        loop.execute { [self] in
            timer?.cancel()
            relay = nil
            calls = []
            timer = nil
            ended.trigger()
        }
        _ = ended.pause(until: MonotonicClock.nanoseconds + 1_000_000_000)
    }

    func sender(on client: any EventLoop) -> RelaySender {
        { [self] request, done in
            let bound = NIOLoopBound(done, eventLoop: client)
            guard !isStopped.withLock({ $0 }) else {
                return client.execute { bound.value(.failure(EtcdError.stopped.status)) }
            }
            let post: @Sendable (RequestOutcome) -> Void = { [self] outcome in
                isStopped.withLock { if !$0 { client.execute { bound.value(outcome) } } }
            }
            loop.execute { [self] in
                calls.append((request, post))
                stepSoon()
            }
        }
    }

    /// Lets the requests and responses of one turn share a step.
    private func stepSoon() {
        if !exchange(&isStepDue, with: true) { loop.execute { self.step() } }
    }

    private func tick() {
        guard let relay else { return }
        step()
        let pause = relay.isActive ? Self.timerMilliseconds.active : Self.timerMilliseconds.idle
        timer = loop.scheduleTask(in: .milliseconds(pause)) { self.tick() }
    }

    private func step() {
        isStepDue = false
        guard let relay else { return }
        let former = inbox.status.relay.condition
        relay.step(adding: exchange(&calls, with: []))
        let condition = inbox.status.relay.condition
        metrics.relayed.store(relay.counts.sent, ordering: .relaxed)
        metrics.unknownOutcomes.store(relay.counts.unknown, ordering: .relaxed)
        guard condition != former else { return }
        metrics.state.withLock { $0.relay = RelayState(condition) }
        if condition.writes != former.writes, case .failing(let reason) = condition.writes {
            failures.log("cannot forward to the source", ["error": "\(reason)"], at: now)
        }
    }

    // MARK: RelayHost

    var now: Tick { MonotonicClock.now }
    var second: Int64 { WallClock.secondsSince1970 }

    func connect(to endpoint: EndpointURL) -> any SourceConnection {
        // The next step makes the first call.
        stepSoon()
        guard let options else { preconditionFailure("the relay has started without options") }
        return SourceChannel(
            to: options.settings.target(endpoint), on: loop, windowBytes: Self.windowBytes,
            messageBytesMax: options.budget.messageBytes,
            timeoutMilliseconds: Self.timeoutMilliseconds
        ) { [weak self] in self?.stepSoon() }
    }

    func submit(_ body: ReplicaRequest.Body) {
        // This origin gives a transfer its reason; no command has the number 0, so the outcome is ignored.
        let origin: RequestOrigin =
            if case .moveLeader = body { .sourceFollower(0) } else { .nobody }
        var request = [ReplicaRequest(origin: origin, body: body, byteCount: 0)]
        request[0].expires = now.advanced(milliseconds: 5000)
        inbox.add(&request)
    }
}

extension RelayState {
    fileprivate init(_ condition: RelayCondition) {
        self = .empty
        isReady = condition.writes == .relayed
        sourceBytes = condition.sourceBytes
        sourceAlarms = Set(condition.sourceAlarms.map(\.alarm.name)).sorted()
        if case .failing(let reason) = condition.writes { failure = reason }
    }
}
