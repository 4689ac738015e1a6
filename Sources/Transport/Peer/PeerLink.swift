// PeerLink.swift: maintains a connection to one member on one channel, and reconnects when it is lost.
// Belongs here: when to dial, and which URL. Never here: a single attempt (PeerDialer.swift), the data sent.
// Owner: the link's event loop.
//
//     idle --start--> dialing --opened--> up --closed--> waiting or dialing
//                     dialing --failed--> waiting --timer, dialNow--> dialing
//     any --stop--> stopped
//
// A link whose connection is suspect dials in the same way while it stays up, until data arrives or a dial succeeds.

public import Calls
import NIOCore

/// An automatically reconnecting connection to one member on one channel.
public final class PeerLink: Sendable {
    private struct State {
        var urls: [PeerURL]
        var nextURL = 0
        var isStarted = false
        var isStopped = false
        var isDialing = false
        /// The address lookup of the latest attempt; `stop` fails it to cancel the attempt.
        var addresses: EventLoopPromise<[SocketAddress]>?
        var backoff: PeerBackoff
        var retry: Scheduled<Void>?
        /// The error of the last attempt; nil if it succeeded.
        var failure: PeerError?
        var connection: PeerConnection?
        /// The connection's `readCount` when it became suspect; nil if it is not suspect.
        var suspectAtReadCount: UInt64?
        var openedNanoseconds: Int64 = 0
        /// Retries are fast until this time, because the member is up and its name may soon have a new address.
        var urgentUntil: Int64 = 0
        let failures: PeerFailureThrottle
    }

    /// The member at the other end.
    public let member: UInt64
    /// What the link is for.
    public let channel: PeerChannel

    private let settings: PeerSettings
    private let loop: any EventLoop
    private let state: NIOLoopBoundBox<State>

    /// Creates a link that connects once `start` is called; `seed` determines the backoff's jitter.
    public init(
        to member: UInt64, urls: [PeerURL], channel: PeerChannel, seed: UInt64,
        settings: PeerSettings
    ) {
        self.member = member
        self.channel = channel
        self.settings = settings
        loop = settings.group.next()
        let limits = settings.limits
        state = .makeBoxSendingValue(
            State(
                urls: urls,
                backoff: PeerBackoff(
                    minNanoseconds: limits.backoffMinNanoseconds,
                    maxNanoseconds: limits.backoffMaxNanoseconds,
                    persistentMaxNanoseconds: limits.persistentBackoffMaxNanoseconds, seed: seed),
                failures: PeerFailureThrottle(intervalNanoseconds: limits.linkReportNanoseconds)),
            eventLoop: loop)
    }

    /// Starts connecting, and keeps reconnecting until `stop`; callable from any thread.
    public func start() {
        onLoop {
            guard !self.state.value.isStarted, !self.state.value.isStopped else { return }
            self.state.value.isStarted = true
            self.dial()
        }
    }

    /// Closes the connection and stops reconnecting permanently; callable from any thread.
    public func stop() {
        onLoop {
            self.state.value.isStopped = true
            self.state.value.retry.take()?.cancel()
            let addresses = self.state.value.addresses
            addresses?.fail(CancellationError())
            self.connection?.close()
        }
    }

    /// Queues all frames together, or none; returns false if the link is disconnected or the queue is full.
    ///
    /// Call this only on the link's loop; see `PeerConnection.send`. Queued frames are lost with the connection.
    public func send(_ frames: [(kind: UInt8, payload: [UInt8])]) -> Bool {
        connection?.send(frames) ?? false
    }

    /// Whether the connection is open; read this only on the link's loop.
    public var isConnected: Bool { connection?.isOpen ?? false }

    /// Why the last attempt to connect failed, or nil if it did not; read this only on the link's loop.
    package var failure: PeerError? { state.value.failure }

    /// The current connection; read this only on the link's loop.
    public var connection: PeerConnection? { state.value.connection }

    /// Replaces the URLs, and dials immediately if the link is disconnected.
    ///
    /// An open connection is kept, since it leads to the same member.
    public func update(urls: [PeerURL]) {
        onLoop {
            guard self.state.value.urls != urls else { return }
            self.state.value.urls = urls
            self.state.value.nextURL = 0
            guard self.state.value.isStarted, self.connection == nil else { return }
            self.state.value.retry.take()?.cancel()
            self.state.value.backoff.reset()
            self.dial()
        }
    }

    /// Retries a failed attempt immediately because the member is known to be up; callable from any thread.
    ///
    /// This does not reset the backoff, or skip the delay after an established connection closes: two members that
    /// close each other's connections would otherwise redial in a tight loop.
    public func dialNow() {
        onLoop { [self] in
            guard state.value.failure != nil else { return }
            state.value.urgentUntil = now + settings.limits.lookupNanoseconds
            guard let retry = state.value.retry.take() else { return }
            retry.cancel()
            dial()
        }
    }

    /// Replaces the connection unless data arrives on it first; call this only on the link's loop.
    ///
    /// The connection stays in use until its replacement is open. Expired certificates, DNS or a firewall may allow no
    /// new connection, and a short network outage must then not cost the one that exists.
    package func replaceIfIdle() {
        guard let connection, !isSuspect else { return }
        state.value.suspectAtReadCount = connection.readCount
        state.value.backoff.reset()
        dial(after: settings.limits.replacementDelayNanoseconds)
    }

    /// Withdraws `replaceIfIdle`, because the path to the member is known to work; call this only on the link's loop.
    package func keepConnection() { state.value.suspectAtReadCount = nil }

    private func onLoop(_ body: @escaping @Sendable () -> Void) {
        if loop.inEventLoop { body() } else { loop.execute(body) }
    }

    // MARK: On the loop

    /// Whether the connection is open, and has been idle since `replaceIfIdle`; read this only on the link's loop.
    package var isSuspect: Bool {
        connection.map { $0.readCount == state.value.suspectAtReadCount } ?? false
    }

    private var needsConnection: Bool { connection == nil || isSuspect }

    private func dial() {
        guard needsConnection else {
            self.state.value.failure = nil
            return
        }
        let state = self.state.value
        guard !state.isStopped, !state.isDialing, !state.urls.isEmpty else { return }
        let url = state.urls[state.nextURL % state.urls.count]
        self.state.value.nextURL = (state.nextURL + 1) % state.urls.count
        self.state.value.isDialing = true
        self.state.value.addresses = PeerDial(
            url: url, member: member, channel: channel, opened: { self.opened($0) },
            failed: { self.failed($0) }, closed: { self.closed($0) },
            isWanted: { self.needsConnection }
        ).start(on: loop, settings)
    }

    private var now: Int64 { Int64(loop.now.uptimeNanoseconds) }

    private func opened(_ connection: PeerConnection) {
        state.value.isDialing = false
        state.value.failure = nil
        state.value.openedNanoseconds = now
        // The next attempt after a loss begins with the URL that worked.
        let count = state.value.urls.count
        state.value.nextURL = count == 0 ? 0 : (state.value.nextURL + count - 1) % count
        let replaced = state.value.connection
        state.value.connection = connection
        state.value.suspectAtReadCount = nil
        // The handler sees the old connection close before the new one opens, as after any other loss.
        replaced?.closeAsReplaced()
        if state.value.isStopped { connection.close() }
    }

    private func failed(_ error: PeerError) {
        state.value.isDialing = false
        state.value.failure = needsConnection ? error : nil
        guard !state.value.isStopped, needsConnection else { return }
        if let count = state.value.failures.count(error.description, at: now) {
            settings.report(
                .dialFailed(member: member, channel: channel, error, count: count))
        }
        let limits = settings.limits
        let isKnownUp = now < state.value.urgentUntil && !error.isPersistent
        let isUrgent = channel == .log && (error.isPeerStarting || isKnownUp)
        let shortest = max(limits.backoffMinNanoseconds, limits.startingBackoffMaxNanoseconds)
        wait(isPersistent: error.isPersistent, atMost: isUrgent ? shortest : .max)
    }

    private func closed(_ connection: PeerConnection) {
        guard connection === state.value.connection else { return }
        state.value.connection = nil
        guard !state.value.isStopped else { return }
        // Only a stable connection resets the backoff, or two processes with one ID would evict each other in a loop.
        let lasted = now - state.value.openedNanoseconds
        if lasted >= settings.limits.stableNanoseconds { state.value.backoff.reset() }
        wait()
    }

    private func wait(isPersistent: Bool = false, atMost limit: Int64 = .max) {
        dial(after: min(limit, state.value.backoff.next(isPersistent: isPersistent)))
    }

    private func dial(after delay: Int64) {
        state.value.retry?.cancel()
        state.value.retry = loop.scheduleTask(in: .nanoseconds(delay)) {
            self.state.value.retry = nil
            self.dial()
        }
    }
}
