// JoinConnection.swift: the connection on which a host without a certificate presents a token.
// Belongs here: verifying the cluster by the pin of its CA, and the exchange. Never here: the messages.

import Calls
import Glibc
import NIOCore

/// A blocking connection to a member that has proven to belong to the cluster.
package final class JoinConnection {
    private let socket: ClientSocket
    private let target: ClientTarget

    /// Sends nothing unless the pinned CA has signed the server's certificate, for use by a server.
    ///
    /// Dates are not checked, so that a host with a wrong clock can be told so. Nor is the host name, because this CA
    /// signs certificates for servers only for members.
    package init(host: String, port: Int, pin: String) throws(ClientError) {
        var tls = ClientTLS()
        tls.skipsVerification = true
        target = ClientTarget(host: host, port: port, tls: tls)
        socket = try ClientSocket(to: target, speaking: "\(JoinWire.applicationProtocol)")
        let chain = socket.serverChain
        guard let own = chain.first, let ca = chain.first(where: { $0.pin == pin }),
            own.isSigned(by: ca), own.isForServers
        else {
            throw .connection(
                reason: "\(target.authority) has another CA than the token names",
                fault: .untrustedCertificate)
        }
    }

    /// The IP address from which this host reaches the member.
    package var localAddress: String? {
        var address = sockaddr_storage()
        var length = socklen_t(MemoryLayout<sockaddr_storage>.size)
        return withUnsafeMutablePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                getsockname(socket.descriptor, $0, &length) == 0 ? HostAddresses.text(of: $0) : nil
            }
        }
    }

    package func exchange(_ request: [UInt8]) throws(ClientError) -> [UInt8] {
        let frame = JoinWire.frame(request)
        let chunk = UnsafeMutableRawBufferPointer.allocate(
            byteCount: max(frame.count, 16 << 10), alignment: 1)
        defer { chunk.deallocate() }
        chunk.copyBytes(from: frame)
        try socket.write(UnsafeRawBufferPointer(rebasing: chunk[..<frame.count]))
        var received = ByteBuffer()
        while let count = try socket.read(into: chunk), count > 0 {
            received.writeBytes(chunk[..<count])
            switch JoinWire.read(received, bytesMax: JoinWire.responseBytesMax) {
            case .incomplete: continue
            case .tooLarge: throw .protocolError(reason: "the response is too large")
            case .message(let response): return response
            }
        }
        throw .connection(
            reason: "\(target.authority) did not respond: it may be starting, or lack a quorum",
            fault: .stalled)
    }
}
