// BootstrapClient.swift: sends one request to another member, on a dedicated connection.
// Belongs here: connecting and timeouts. Never here: the content of requests (Bootstrapper, InitialMemberCheck).

package import Calls
package import Etcd
package import Logging
package import Machine
package import Member
package import NIOCore
package import NIOPosix
internal import Storage
internal import Synchronization
package import Transport

/// A blocking peer client for a process that is not a member yet; must not be used on an event loop.
package struct BootstrapClient {
    package let name: String
    package let group: MultiThreadedEventLoopGroup
    package let tls: PeerTLS?
    package let logger: Logger
    /// The log level for failed requests.
    package var failureLevel = Logger.Level.info
    /// Cancels pending and future requests when triggered.
    package var stopping = StopSignal()

    /// Called if a URL may have a listener that does not complete the peer handshake.
    package var onHandshakeFailure: @Sendable (EndpointURL) -> Void = { _ in }

    /// Longer than an election, because some requests go through the Raft log.
    var timeoutSeconds: Int64 = 5
    /// How long to wait for a handshake before dialing again in parallel; doubles with each attempt.
    private static let handshakeRetryDelay = TimeAmount.milliseconds(250)

    package init(name: String, group: MultiThreadedEventLoopGroup, tls: PeerTLS?, logger: Logger) {
        self.name = name
        self.group = group
        self.tls = tls
        self.logger = logger
    }

    /// Sends a request to one `address` of the URL's host, or to any of its addresses if that is nil.
    ///
    /// - Parameter failed: called with the URL and the reason if there is no response. Finding the reason may take
    ///   another connection, so a caller that has no use for it passes nil.
    /// - Returns: the response; nil on failure or timeout.
    package func sendRequest(
        _ url: EndpointURL, at address: String? = nil, _ kind: PeerFrame, _ bytes: [UInt8],
        failed: ((String) -> Void)? = nil
    ) -> [UInt8]? {
        guard !stopping.isTriggered else { return nil }
        let loop = group.next()
        let promise = loop.makePromise(of: [UInt8].self)
        let exchange = BootstrapExchange(promise: promise)
        loop.scheduleTask(in: .seconds(timeoutSeconds)) { exchange.timeOut() }
        // The sender has no member ID yet, and may not know the cluster ID.
        let anonymous = PeerIdentity(clusterID: 0, memberID: 0, name: name)
        var settings = PeerSettings(
            identity: anonymous, tls: tls, group: group, handler: exchange,
            report: { [logger] in logger.debug("\($0)") })
        settings.resolver = ServiceEndpoints.peerResolver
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
            failed?(explain(error, at: url, address: address))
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

    /// Dials repeatedly until a handshake completes; the first connection to complete one carries the request.
    ///
    /// A proxy may accept a connection for a member that is not listening yet, and never forward it. Without redialing,
    /// a member that starts meanwhile would be found only by the next request.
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

/// The handler for all connection attempts of one request.
package final class BootstrapExchange: PeerHandler {
    private struct NoResponse: Error, CustomStringConvertible {
        let description: String
    }

    /// The peer has accepted the connection and closed it, as one does that has no member list yet.
    package struct Closed: Error, CustomStringConvertible {
        package let description = "the connection was closed without a response"
    }

    private let promise: EventLoopPromise<[UInt8]>
    /// True until a handshake completes or the request fails.
    private let isWaiting = Atomic(true)
    /// The number of connection attempts that have not failed.
    private let attempts = Atomic(0)
    private let handshakeCompleted = Atomic(false)

    package init(promise: EventLoopPromise<[UInt8]>) {
        self.promise = promise
    }

    package var isOpen: Bool { isWaiting.load(ordering: .relaxed) }

    var hasCompletedHandshake: Bool { handshakeCompleted.load(ordering: .relaxed) }

    /// Claims the request for a connection that completed its handshake; false if the request is taken or has failed.
    package func claim(for connection: PeerConnection) -> Bool {
        guard isWaiting.exchange(false, ordering: .relaxed) else { return false }
        handshakeCompleted.store(true, ordering: .relaxed)
        connection.state = self
        return true
    }

    func attemptStarted() { attempts.wrappingAdd(1, ordering: .relaxed) }

    /// Fails the request only if no other attempt is pending, because that attempt may still succeed.
    func attemptFailed(_ error: any Error) {
        if attempts.wrappingSubtract(1, ordering: .relaxed).newValue == 0 { fail(error) }
    }

    private func fail(_ error: any Error) {
        isWaiting.store(false, ordering: .relaxed)
        promise.fail(error)
    }

    func timeOut() { fail(NoResponse(description: "the request timed out")) }

    package var peerHistory: PeerHistory { PeerHistory() }

    package func peerRemoval(of hello: PeerHello) -> String? { nil }
    package func peerAdmits(_ hello: PeerHello, showing certificate: PeerCertificate?)
        -> PeerAdmission
    {
        .refuse(.busy, "this process does not accept peer connections")
    }
    package func peerConnected(_ connection: PeerConnection) {}
    package func peerDrained(_ connection: PeerConnection) {}

    package func peerClosed(_ connection: PeerConnection) {
        guard connection.state === self else { return }
        fail(Closed())
    }

    package func peerReceived(_ connection: PeerConnection, kind: UInt8, payload: ByteBuffer) {
        promise.succeed(Array(payload.readableBytesView))
        connection.close()
    }
}

extension PeerURL {
    package init(_ url: EndpointURL) {
        self.init(
            isTLS: url.scheme.isSecure, host: url.host, port: url.port, isUnix: url.scheme.isUnix)
    }
}
