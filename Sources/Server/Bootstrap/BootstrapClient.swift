// BootstrapClient.swift: one question to another member, on a connection of its own.
// Belongs here: connecting, the time limit. Never here: what is asked and why (Bootstrapper, InitialMemberCheck).

internal import Calls
internal import Etcd
package import Logging
internal import Machine
internal import Member
internal import NIOCore
package import NIOPosix
internal import Storage
internal import Synchronization
package import Transport

/// Asks members before this one is one of them; must not be used on an event loop.
package struct BootstrapClient {
    let name: String
    let group: MultiThreadedEventLoopGroup
    let tls: PeerTLS?
    let logger: Logger
    /// How loud a question without an answer is.
    var failureLevel = Logger.Level.info
    /// Once given, no answer is waited for.
    var stopping = StopSignal()

    /// Called if something may listen at a URL, but does not greet as a member.
    var onHandshakeFailure: @Sendable (EndpointURL) -> Void = { _ in }

    /// Longer than an election, for some questions go through the log.
    var timeoutSeconds: Int64 = 5
    /// How long a greeting is waited for before a second connection is tried beside the first; then twice as long.
    private static let handshakeRetryDelay = TimeAmount.milliseconds(250)

    package init(name: String, group: MultiThreadedEventLoopGroup, tls: PeerTLS?, logger: Logger) {
        (self.name, self.group, self.tls, self.logger) = (name, group, tls, logger)
    }

    /// The answer; nil if there was none in time.
    func sendRequest(_ url: EndpointURL, _ kind: PeerFrame, _ bytes: [UInt8]) -> [UInt8]? {
        sendRequest(url, at: nil, kind, bytes)
    }

    /// The same at one address of a host; nil for any.
    ///
    /// - Parameter failed: told why there is no answer, with the URL.
    func sendRequest(
        _ url: EndpointURL, at address: String?, _ kind: PeerFrame, _ bytes: [UInt8],
        failed: (String) -> Void = { _ in }
    ) -> [UInt8]? {
        guard !stopping.isTriggered else { return nil }
        let loop = group.next()
        let promise = loop.makePromise(of: [UInt8].self)
        let exchange = BootstrapExchange(promise: promise)
        loop.scheduleTask(in: .seconds(timeoutSeconds)) { exchange.timeOut() }
        // Who asks has no id yet, and may not know the cluster's.
        let anonymous = PeerIdentity(clusterID: 0, memberID: 0, name: name)
        let settings = PeerSettings(
            identity: anonymous, tls: tls, group: group, handler: exchange,
            report: { [logger] in logger.debug("\($0)") })
        var peerURL = PeerURL(url)
        peerURL.address = address
        Self.dial(peerURL, settings, on: loop, retryDelay: Self.handshakeRetryDelay, for: exchange)
        {
            _ = $0.send(kind: kind.rawValue, bytes)
        }
        do {
            return try stopping.interruptible(by: { exchange.timeOut() }) {
                try promise.futureResult.wait()
            }
        } catch {
            logger.log(
                level: failureLevel, "failed to query a member about the cluster",
                metadata: ["url": "\(url)", "reason": "\(error)"])
            failed(explain(error, at: url, address: address))
            switch error as? PeerError {
            case .handshake, .untrusted: onHandshakeFailure(url)
            case nil:
                if !exchange.hasCompletedHandshake, !stopping.isTriggered {
                    onHandshakeFailure(url)
                }
            default: break
            }
            return nil
        }
    }

    /// Connects, and once more whenever nobody has greeted for long; the first that is greeted carries the question.
    ///
    /// A proxy takes connections for a member that does not listen yet, and may leave them silent for ever. A member
    /// that begins meanwhile would be found by the next question only.
    private static func dial(
        _ peerURL: PeerURL, _ settings: PeerSettings, on loop: any EventLoop,
        retryDelay: TimeAmount,
        for exchange: BootstrapExchange, send: @escaping @Sendable (PeerConnection) -> Void
    ) {
        guard exchange.isOpen else { return }
        exchange.attemptStarted()
        PeerDialer.connect(
            to: peerURL, member: 0, channel: .bootstrap, settings: settings
        ) { result in
            switch result {
            case .success(let connection):
                if exchange.claim(for: connection) {
                    send(connection)
                } else {
                    connection.close()
                }
            case .failure(let error): exchange.attemptFailed(error)
            }
        }
        loop.scheduleTask(in: retryDelay) {
            dial(peerURL, settings, on: loop, retryDelay: retryDelay * 2, for: exchange, send: send)
        }
    }
}

/// The handler of the connections that one question needs.
private final class BootstrapExchange: PeerHandler {
    private struct NoResponse: Error, CustomStringConvertible {
        let description: String
    }

    private let promise: EventLoopPromise<[UInt8]>
    /// Nobody has greeted yet, and the question is not given up.
    private let isWaiting = Atomic(true)
    /// Attempts to connect that have not failed.
    private let attempts = Atomic(0)
    private let handshakeCompleted = Atomic(false)

    init(promise: EventLoopPromise<[UInt8]>) {
        self.promise = promise
    }

    var isOpen: Bool { isWaiting.load(ordering: .relaxed) }

    var hasCompletedHandshake: Bool { handshakeCompleted.load(ordering: .relaxed) }

    /// Whether a connection that was greeted is the first one.
    func claim(for connection: PeerConnection) -> Bool {
        guard isWaiting.exchange(false, ordering: .relaxed) else { return false }
        handshakeCompleted.store(true, ordering: .relaxed)
        connection.state = self
        return true
    }

    func attemptStarted() { attempts.wrappingAdd(1, ordering: .relaxed) }

    /// Ends the question if no other attempt is under way: one that began earlier may yet be greeted.
    func attemptFailed(_ error: any Error) {
        if attempts.wrappingSubtract(1, ordering: .relaxed).newValue == 0 { fail(error) }
    }

    private func fail(_ error: any Error) {
        isWaiting.store(false, ordering: .relaxed)
        promise.fail(error)
    }

    func timeOut() { fail(NoResponse(description: "the request timed out")) }

    var peerHistory: PeerHistory { PeerHistory() }

    func peerRemoval(of hello: PeerHello) -> String? { nil }
    func peerAdmits(_ hello: PeerHello, showing certificate: PeerCertificate?) -> PeerAdmission {
        .refuse(.busy, "this process does not accept peer connections")
    }
    func peerConnected(_ connection: PeerConnection) {}
    func peerDrained(_ connection: PeerConnection) {}

    func peerClosed(_ connection: PeerConnection) {
        guard connection.state === self else { return }
        fail(NoResponse(description: "the connection was closed without a response"))
    }

    func peerReceived(_ connection: PeerConnection, kind: UInt8, payload: ByteBuffer) {
        promise.succeed(Array(payload.readableBytesView))
        connection.close()
    }
}
