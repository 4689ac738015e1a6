// PeerDialingGreeter.swift: the dialer's side of the hello.
// Belongs here: what is said, and whether the answer comes from the member meant. Never here:
// connecting (PeerDialer.swift).

import Calls
import NIOCore

final class PeerDialingGreeter: PeerGreeter {
    private let dial: PeerDial
    private let settings: PeerSettings
    /// Whether this side is content with TLS: the other one may still refuse the certificate that it was shown.
    private var isSecured = false

    init(_ dial: PeerDial, settings: PeerSettings) {
        self.dial = dial
        self.settings = settings
    }

    let isDialed = true

    var callers: PeerCallers? { nil }

    func greeted() {}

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
        _ body: ByteBuffer, make: (PeerIntroduction) -> PeerConnection
    ) throws(PeerFault) -> PeerGreeting {
        let answer = try PeerAnswer(body: body)
        if let refusal = answer.refusal {
            dial.failed(.refusedByPeer(url: url, refusal, answer.text))
            return .close(reply: nil)
        }
        let own = settings.identity
        guard PeerHello.versions.contains(answer.version) else {
            return refuse(.versionMismatch, "it chose peer protocol \(answer.version)")
        }
        guard dial.member == 0 || dial.member == answer.memberID else {
            return refuse(
                .wrongMember,
                "it is member \(PeerEvent.hex(answer.memberID)), not "
                    + "\(PeerEvent.hex(dial.member)); correct the peer URL")
        }
        let isClusterOpen =
            dial.channel == .bootstrap && (own.clusterID == 0 || answer.clusterID == 0)
        guard answer.clusterID == own.clusterID || isClusterOpen else {
            return refuse(
                .wrongCluster,
                "cluster ID mismatch: it is in cluster \(PeerEvent.hex(answer.clusterID)), this member in "
                    + PeerEvent.hex(own.clusterID))
        }
        let other = PeerIntroduction(
            channel: dial.channel, member: answer.memberID, version: answer.version)
        return .open(make(other), reply: nil)
    }

    private func refuse(_ refusal: PeerRefusal, _ text: String) -> PeerGreeting {
        dial.failed(.refusedByUs(url: url, refusal, text))
        return .close(reply: nil)
    }

    private var url: String { dial.url.description }

    func reply(to fault: PeerFault) -> ByteBuffer? { nil }

    func opened(_ connection: PeerConnection) { dial.opened(connection) }

    func closed(_ connection: PeerConnection) { dial.closed(connection) }

    func failed(_ reason: String) {
        // OpenSSL's words for a certificate that this side does not believe, and for ours that the other does not.
        let isDistrust =
            isSecured || reason.contains("certificate verify failed") || reason.contains(" alert ")
        dial.failed(
            isDistrust
                ? .distrusted(url: url, reason: reason) : .handshake(url: url, reason: reason))
    }
}
