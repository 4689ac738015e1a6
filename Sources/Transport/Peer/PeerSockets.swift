// PeerSockets.swift: the setup shared by inbound and outbound peer sockets.
// Belongs here: socket options, the first handlers. Never here: binding, connecting.

import Calls
import NIOCore

enum PeerSockets {
    static var waterMark: ChannelOptions.Types.WriteBufferWaterMark {
        .init(low: PeerBounds.channelWaterMarks.low, high: PeerBounds.channelWaterMarks.high)
    }

    static var readAllocator: AdaptiveRecvByteBufferAllocator {
        AdaptiveRecvByteBufferAllocator(
            minimum: PeerBounds.readBytes.min, initial: PeerBounds.readBytes.first,
            maximum: PeerBounds.readBytes.max)
    }

    /// Keeps TCP's retransmission timeout from growing beyond a second, on Linux 6.15 and later.
    ///
    /// Otherwise a connection that was cut for a little over 3 s does not retransmit until 6 s, and its requests time
    /// out. Older kernels and Unix sockets refuse the option, which is harmless.
    static func limitRetransmissionBackoff(on channel: any Channel) {
        let timeoutMax = NIOBSDSocket.Option(rawValue: 44)  // TCP_RTO_MAX_MS
        _ = channel.setOption(.tcpOption(timeoutMax), value: 1000)
    }

    /// Adds the handshake handler, preceded by TLS if `role` is set; call this on the channel's loop.
    static func install(
        _ negotiator: any PeerNegotiator, on channel: any Channel, settings: PeerSettings,
        address: String, role: TLSRole?, remoteIP: String?
    ) throws -> PeerHandshake {
        let pipeline = channel.pipeline.syncOperations
        let closeReason = PeerCloseReason()
        if let role, let tls = settings.tls {
            try pipeline.addHandler(
                tls.handler(
                    role, address: address, remoteIP: remoteIP, loop: channel.eventLoop,
                    limits: settings.limits, report: { note($0, in: closeReason) }))
        }
        let handshake = PeerHandshake(
            negotiator: negotiator, settings: settings, address: address, isTLS: role != nil,
            closeReason: closeReason)
        try pipeline.addHandler(handshake)
        return handshake
    }

    /// Records a TLS event as the close reason, without the address, which the log line already has.
    private static func note(_ event: TransportEvent, in closeReason: PeerCloseReason) {
        switch event {
        case .handshakeFailed(_, let reason, let fault):
            closeReason.note("TLS handshake: \(reason)", fault)
        case .connectionFailed(_, let reason, let fault): closeReason.note(reason, fault)
        case .connectionTimedOut(_, let phase):
            closeReason.note("\(phase) was not finished in time", .stalled)
        case .plainTextOnTLS:
            closeReason.note(
                "it spoke plain text to an https peer URL; use https in both URLs", .scheme)
        default: closeReason.note(event.description)
        }
    }
}
