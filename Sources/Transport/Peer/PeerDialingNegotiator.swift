// PeerDialingNegotiator.swift: the dialing side of the peer handshake.
// Belongs here: sending the hello, and checking who responded. Never here: connecting (PeerDialer.swift).

import Calls
import NIOCore

final class PeerDialingNegotiator: PeerNegotiator {
    private let dial: PeerDial
    private let settings: PeerSettings
    /// Whether the TLS handshake completed on this side; the peer may still reject this member's certificate.
    private var isSecured = false

    init(_ dial: PeerDial, settings: PeerSettings) {
        self.dial = dial
        self.settings = settings
    }

    let isDialed = true

    var clientRelay: PeerClientRelay? { nil }

    func handshakeEnded() {}

    func opening() -> ByteBuffer? {
        PeerHello(
            identity: settings.identity, history: settings.handler.peerHistory,
            to: dial.member,
            channel: dial.channel
        ).encoded
    }

    func secured(_ event: TLSHandshakeEvent) -> String? {
        isSecured = true
        return event.applicationProtocol == "\(PeerWire.applicationProtocol)"
            ? nil : "it does not speak \(PeerWire.applicationProtocol); is the URL a peer URL?"
    }

    func received(
        _ body: ByteBuffer, make: (PeerHandshakeInfo) -> PeerConnection
    ) throws(PeerFault) -> PeerHandshakeOutcome {
        let response = try PeerHelloResponse(body: body)
        if let refusal = response.refusal {
            dial.failed(.refusedByPeer(url: url, refusal, response.text))
            return .close(reply: nil)
        }
        let own = settings.identity
        guard PeerHello.versions.contains(response.version) else {
            return refuse(.versionMismatch, "it chose peer protocol \(response.version)")
        }
        guard dial.member == 0 || dial.member == response.memberID else {
            return refuse(
                .wrongMember,
                "it is member \(PeerEvent.hex(response.memberID)), not "
                    + "\(PeerEvent.hex(dial.member)); correct the peer URL")
        }
        let isClusterOpen =
            dial.channel == .bootstrap && (own.clusterID == 0 || response.clusterID == 0)
        guard response.clusterID == own.clusterID || isClusterOpen else {
            return refuse(
                .wrongCluster,
                "cluster ID mismatch: it is in cluster \(PeerEvent.hex(response.clusterID)), this member in "
                    + PeerEvent.hex(own.clusterID))
        }
        let other = PeerHandshakeInfo(
            channel: dial.channel, member: response.memberID, version: response.version)
        return .open(make(other), reply: nil)
    }

    private func refuse(_ refusal: PeerRefusal, _ text: String) -> PeerHandshakeOutcome {
        dial.failed(.refusedByUs(url: url, refusal, text))
        return .close(reply: nil)
    }

    private var url: String { dial.url.description }

    func reply(to fault: PeerFault) -> ByteBuffer? { nil }

    func opened(_ connection: PeerConnection) { dial.opened(connection) }

    func closed(_ connection: PeerConnection) { dial.closed(connection) }

    func failed(_ failure: ConnectionFailure) {
        let reason = failure.description
        let fault = failure.fault
        dial.failed(
            isSecured || fault.isCertificate
                ? .untrusted(url: url, reason: reason, fault: fault)
                : .handshake(url: url, reason: reason, fault: fault))
    }
}
