// JoinExchange.swift: the accepting side of a connection on which a host presents a token.
// Belongs here: reading the request, and writing the response. Never here: TLS, the timeout (PeerHandshake.swift).
// The connection counts as a pending handshake until it closes, so the limits on those apply.

import NIOCore

/// Confined to the connection's event loop.
final class JoinExchange {
    private let handler: JoinWire.Handler
    /// Nil once the request is complete; further bytes are then dropped.
    private var received: ByteBuffer? = ByteBuffer()

    init(_ handler: @escaping JoinWire.Handler) { self.handler = handler }

    func read(_ bytes: ByteBuffer, on channel: any Channel) {
        received?.writeImmutableBuffer(bytes)
        guard let buffer = received else { return }
        switch JoinWire.read(buffer, bytesMax: JoinWire.requestBytesMax) {
        case .incomplete: return
        case .tooLarge: channel.close(promise: nil)
        case .message(let request):
            handler(request, channel.remoteAddress?.hostText ?? "") { response in
                channel.writeAndFlush(ByteBuffer(bytes: JoinWire.frame(response)))
                    .whenComplete { _ in channel.close(promise: nil) }
            }
        }
        received = nil
    }
}
