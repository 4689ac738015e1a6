// TLSTerminator.swift: server-side TLS for channels that another module owns, such as the testbed's proxy.
// Belongs here: creating their handlers. Never here: the handshake (TLSHandler.swift).

package import NIOCore

package struct TLSTerminator: Sendable {
    private let source: TLSContextSource
    private let onFailure: @Sendable (String) -> Void

    private static let handshakeNanoseconds: Int64 = 60_000_000_000

    /// - Parameter onFailure: called on a channel's event loop with the reason why its handshake failed.
    package init(_ configuration: TLSConfiguration, onFailure: @escaping @Sendable (String) -> Void)
        throws(TransportError)
    {
        source = try TLSContextSource(configuration) { _ in }
        self.onFailure = onFailure
    }

    /// Returns the handler for one accepted connection.
    package func makeHandler(on loop: any EventLoop) -> any ChannelHandler {
        TLSHandler(
            role: .accepting, buffers: TLSBuffers(),
            context: source.current(at: Int64(loop.now.uptimeNanoseconds)), peer: "",
            timeoutNanoseconds: Self.handshakeNanoseconds,
            report: { if case .handshakeFailed(_, let reason, _) = $0 { onFailure(reason) } })
    }
}
