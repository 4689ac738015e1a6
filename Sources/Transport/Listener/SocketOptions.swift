// SocketOptions.swift: socket options that NIO does not define.
// Belongs here: their constants. Never here: setting them.

import Glibc
import NIOCore

extension NIOBSDSocket.Option {
    /// Lets several sockets listen on one port; the kernel distributes connections among them.
    static var reusePort: NIOBSDSocket.Option { NIOBSDSocket.Option(rawValue: SO_REUSEPORT) }
    /// Limits the unsent bytes that the kernel buffers for a TCP socket.
    static var unsentBytesMax: NIOBSDSocket.Option {
        NIOBSDSocket.Option(rawValue: TCP_NOTSENT_LOWAT)
    }
}
