// RelayThread.swift: the thread on which a member of a standby relays its clients' requests to the source.
// Belongs here: waiting, the socket and log lines. Never here: any decision (Standby/Relay).

internal import CProcess
internal import Calls
internal import Etcd
internal import Glibc
internal import Logging
internal import Machine
internal import Member
internal import NIOCore
internal import Services
internal import Settings
internal import Standby
internal import Storage
internal import Synchronization
internal import Transport

/// Runs on members with `--martlet-standby-of`.
final class RelayThread: RelayHost, @unchecked Sendable {
    // @unchecked Sendable: `thread` is the owner's, and `socket` the thread's.
    private typealias Completion = @Sendable (RelayOutcome) -> Void

    /// The longest time for which a member that relays can miss a hold.
    private static let activePollMilliseconds: Int32 = 10
    private static let idlePollMilliseconds: Int32 = 250

    private let options: StandbyOptions
    private let inbox: ReplicaInbox
    private let metrics: StandbyMetrics
    private let logger: Logger
    /// Nil once the thread has been told to stop.
    private let submitted = Mutex<[(RelayRequest, Completion)]?>([])
    /// A pipe that holds a byte while `submitted` has news.
    private let wakeup: (reader: Int32, writer: Int32)
    private let ended = StopSignal()
    private var thread: SystemThread?
    /// The newest connection; older ones are polled with each step.
    private weak var socket: RelaySocket?

    /// Returns nil if the process has no descriptors left.
    init?(_ options: StandbyOptions, inbox: ReplicaInbox, metrics: StandbyMetrics, logger: Logger) {
        var ends: [Int32] = [0, 0]
        guard process_open_pipe(&ends) == 0 else { return nil }
        (self.options, self.inbox, self.metrics, self.logger) = (options, inbox, metrics, logger)
        wakeup = (ends[0], ends[1])
    }

    deinit {
        close(wakeup.reader)
        close(wakeup.writer)
    }

    func start(as identity: Identity, pages: PageStore) {
        thread = SystemThread { [self] in
            run(
                SourceRelay(
                    options, member: identity.member, pages: pages, status: inbox.status, host: self
                ))
            ended.trigger()
        }
    }

    /// Abandons the thread if it is blocked, as by a source that reads nothing.
    func stop() {
        submitted.withLock { $0 = nil }
        wake()
        guard let thread = thread.take(),
            !ended.pause(until: MonotonicClock.nanoseconds + 1_000_000_000)
        else { return }
        thread.join()
    }

    func sender(on loop: any EventLoop) -> RelaySender {
        { [self] request, done in
            let bound = NIOLoopBound(done, eventLoop: loop)
            send(request) { outcome in loop.execute { bound.value(outcome) } }
        }
    }

    private func send(_ request: RelayRequest, then done: @escaping Completion) {
        let count = submitted.withLock {
            $0?.append((request, done))
            return $0?.count
        }
        if count == 1 { wake() }
        if count == nil { done(.failure(EtcdError.stopped.status)) }
    }

    private func wake() { _ = write(wakeup.writer, [0] as [UInt8], 1) }

    private func run(_ relay: SourceRelay) {
        let failures = RateLimitedWarning(logger)
        var state = relay.state
        while let calls = submitted.withLock({ $0 == nil ? nil : exchange(&$0, with: []) }) {
            relay.step(
                adding: calls.map { request, done in
                    (
                        request,
                        { [self] outcome in
                            // The event loops may be gone once `stop` has returned.
                            submitted.withLock { if $0 != nil { done(outcome) } }
                        }
                    )
                })
            inbox.status.cannotRelay = relay.isCutOff
            metrics.relayed.store(relay.counts.sent, ordering: .relaxed)
            metrics.unknownOutcomes.store(relay.counts.unknown, ordering: .relaxed)
            if exchange(&state, with: relay.state) != state {
                metrics.state.withLock { [state] in ($0.relay.isReady, $0.relay.failure) = state }
                if !state.failure.isEmpty {
                    failures.log(
                        "cannot forward to the source", ["error": "\(state.failure)"], at: now)
                }
            }
            wait(
                milliseconds: relay.isActive
                    ? Self.activePollMilliseconds : Self.idlePollMilliseconds)
        }
    }

    private func wait(milliseconds: Int32) {
        var requests = [wakeup.reader, socket?.client?.descriptor ?? -1].map {
            pollfd(fd: $0, events: Int16(POLLIN), revents: 0)
        }
        _ = poll(&requests, 2, socket?.client?.hasPendingInput == true ? 0 : milliseconds)
        var bytes = [UInt8](repeating: 0, count: 16)
        if requests[0].revents != 0 { _ = read(wakeup.reader, &bytes, bytes.count) }
    }

    // MARK: RelayHost

    var now: Tick { MonotonicClock.now }
    var second: Int64 { WallClock.secondsSince1970 }

    func connect(to endpoint: EndpointURL) -> any RelayConnection {
        let connection = RelaySocket(
            to: endpoint, options.settings, messageBytesMax: options.budget.messageBytes)
        socket = connection
        return connection
    }

    func submit(_ body: ReplicaRequest.Body) {
        var request = [ReplicaRequest(origin: .nobody, body: body, byteCount: 0)]
        request[0].expires = now.advanced(milliseconds: 5000)
        inbox.add(&request)
    }
}
