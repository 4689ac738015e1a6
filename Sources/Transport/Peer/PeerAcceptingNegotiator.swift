// PeerAcceptingNegotiator.swift: the accepting side of the peer handshake.
// Belongs here: the order of checks, the response. Never here: membership (`PeerHandler.peerAdmits`), counting
// connections (PeerRegistry.swift).

import Calls
import NIOCore

final class PeerAcceptingNegotiator: PeerNegotiator {
    private let settings: PeerSettings
    private let registry: PeerRegistry
    private let address: String
    private let host: String
    private var inspection = TLSInspection()
    /// False if a managed CA does not list the dialer's key.
    private var isListed = true
    /// The ID of this connection among the registry's pending handshakes; nil once the handshake has ended.
    private var handshakeID: Int?
    private var hasFailed = false

    init(settings: PeerSettings, registry: PeerRegistry, address: String, host: String) {
        self.settings = settings
        self.registry = registry
        self.address = address
        self.host = host
    }

    /// Registers the connection as a pending handshake; call this on the connection's loop.
    func begin(on channel: any Channel) {
        let negotiator = NIOLoopBound(self, eventLoop: channel.eventLoop)
        handshakeID = registry.beginHandshake {
            channel.eventLoop.execute { negotiator.value.evict(channel) }
        }
    }

    /// Closes the connection to admit a newer one, unless its handshake has ended meanwhile.
    private func evict(_ channel: any Channel) {
        guard handshakeID != nil else { return }
        failed(
            ConnectionFailure(
                .other,
                description:
                    "too many connections without a handshake; is something else using the peer port?"
            ))
        channel.close(promise: nil)
    }

    let isDialed = false

    var clientRelay: PeerClientRelay? { settings.clientRelay }

    func opening() -> ByteBuffer? { nil }

    func secured(_ event: TLSHandshakeEvent) -> String? {
        // A certificate fault is sent in the hello response, so that it also appears in the dialer's log.
        inspection = event.inspection
        isListed = event.admission?.isPeer ?? true
        guard event.applicationProtocol == "\(PeerWire.applicationProtocol)" else {
            return "it did not ask for \(PeerWire.applicationProtocol) by ALPN; is it a member?"
        }
        return nil
    }

    func received(
        _ body: ByteBuffer, make: (PeerHandshakeInfo) -> PeerConnection
    ) throws(PeerFault) -> PeerHandshakeOutcome {
        let hello = try PeerHello(body: body)
        if case .refuse(let refusal, let text) = admission(hello) {
            return refuse(hello, refusal, text)
        }
        let version = min(hello.newestVersion, PeerHello.versions.upperBound)
        let connection = make(
            PeerHandshakeInfo(
                channel: hello.channel, member: hello.from, version: version, hello: hello,
                certificate: inspection.certificate))
        guard registry.admit(connection) else {
            return refuse(
                hello, .busy,
                "there are as many \(hello.channel) connections as are allowed; try again later")
        }
        return .open(connection, reply: encodeResponse(nil, version: version, "welcome"))
    }

    /// Checks protocol, certificate, cluster and member, in the order that gives the most useful error.
    private func admission(_ hello: PeerHello) -> PeerAdmission {
        let own = settings.identity
        let versions = PeerHello.versions
        guard hello.oldestVersion <= hello.newestVersion else {
            return .refuse(.malformed, "the oldest version is newer than the newest")
        }
        guard hello.oldestVersion <= versions.upperBound,
            hello.newestVersion >= versions.lowerBound
        else {
            return .refuse(
                .versionMismatch,
                "this member speaks peer protocol \(versions.lowerBound) to "
                    + "\(versions.upperBound), the other \(hello.oldestVersion) to "
                    + "\(hello.newestVersion); upgrade the older one")
        }
        if let certificateFault = inspection.fault { return .refuse(.notAllowed, certificateFault) }
        let isNew = hello.channel == .bootstrap
        guard isNew || (hello.from != 0 && hello.clusterID != 0) else {
            return .refuse(.malformed, "only the bootstrap channel is for members without an id")
        }
        guard isNew || own.memberID != 0 else {
            return .refuse(.busy, "this member is still starting; try again")
        }
        if !isNew, isListed {
            settings.handler.peerIntroduced(hello, showing: inspection.certificate)
        }
        let isClusterOpen = isNew && (hello.clusterID == 0 || own.clusterID == 0)
        guard hello.clusterID == own.clusterID || isClusterOpen else {
            return .refuse(
                .wrongCluster,
                "cluster ID mismatch: this member is in cluster \(PeerEvent.hex(own.clusterID)), the other in "
                    + "\(PeerEvent.hex(hello.clusterID)); compare initial-cluster, its token, and what each was "
                    + "restored from, by which release")
        }
        if let text = settings.handler.peerRemoval(of: hello) {
            return .refuse(.removedMember, text)
        }
        guard isListed else {
            return .refuse(
                .notAllowed,
                "this host was removed, or the cluster does not list its key: see \"Join again\" in ManagedCA.md"
            )
        }
        guard hello.to == 0 || hello.to == own.memberID else {
            return .refuse(
                .wrongMember,
                "this is member \(PeerEvent.hex(own.memberID)), not \(PeerEvent.hex(hello.to)); "
                    + "unless it has just replaced that member, correct the peer URL of one of them"
            )
        }
        guard hello.from == 0 || hello.from != own.memberID else {
            return .refuse(.wrongMember, "this member has the same id as the one that connects")
        }
        return settings.handler.peerAdmits(hello, showing: inspection.certificate)
    }

    private func refuse(
        _ hello: PeerHello, _ refusal: PeerRefusal, _ text: String
    ) -> PeerHandshakeOutcome {
        handshakeEnded()
        // Refused members keep retrying, so these reports are rate-limited like other failures.
        let key = "\(host) \(hello.from) \(hello.channel.rawValue) \(refusal)"
        if let count = registry.refusals.count(key, at: registry.now) {
            let counted = count == 1 ? text : "\(text) (\(count) times)"
            settings.report(
                .refused(
                    member: hello.from, channel: hello.channel, address: address, refusal, counted))
        }
        return .close(reply: encodeResponse(refusal, version: PeerHello.versions.upperBound, text))
    }

    private func encodeResponse(_ refusal: PeerRefusal?, version: UInt16, _ text: String)
        -> ByteBuffer
    {
        PeerHelloResponse(
            refusal: refusal, version: version, identity: settings.identity, text: text
        )
        .encoded
    }

    func reply(to fault: PeerFault) -> ByteBuffer? {
        switch fault {
        // The remote side does not speak the peer protocol, so it would not understand a response.
        case .notAPeer, .tlsOnPlain: nil
        default: encodeResponse(.malformed, version: PeerHello.versions.upperBound, "\(fault)")
        }
    }

    func opened(_ connection: PeerConnection) { handshakeEnded() }

    func closed(_ connection: PeerConnection) { registry.remove(connection) }

    func failed(_ failure: ConnectionFailure) {
        let reason = failure.description
        handshakeEnded()
        // Report only the first failure, since later ones are its consequences.
        guard !hasFailed else { return }
        hasFailed = true
        // The key includes the reason, so that a port scanner cannot suppress reports about a member on the same host.
        let key = "\(host) \(reason.filter { !$0.isNumber }.prefix(80))"
        guard let count = registry.failures.count(key, at: registry.now) else { return }
        settings.report(.handshakeFailed(address: address, reason: reason, count: count))
    }

    /// Removes the connection from the registry's pending handshakes.
    func handshakeEnded() {
        guard let handshakeID else { return }
        self.handshakeID = nil
        registry.endHandshake(handshakeID)
    }
}
