// TCPKeepalive.swift: the kernel's probes on idle TCP connections.
// Belongs here: their timing, and enabling them on a socket. Never here: pings of HTTP/2 or of the peer protocol.
// Source: tcp(7). etcd 3.7 sets the idle time (keepalive_listener.go), and leaves the rest to Go's net package.

import Glibc
import NIOCore

/// The timing of TCP keepalive probes.
///
/// Probes keep a NAT, firewall or load balancer from dropping an idle connection, and detect a host that is gone.
/// Linux's default sends the first one after two hours, which is too late for both.
struct TCPKeepalive {
    /// etcd's timing for client and peer connections, which closes a dead connection after 165 s.
    static let standard = TCPKeepalive(idleSeconds: 30, intervalSeconds: 15, probesMax: 9)
    /// The timing for blocking clients, which close a dead connection after 40 s and can then try another server.
    static let client = TCPKeepalive(idleSeconds: 10, intervalSeconds: 10, probesMax: 3)

    let idleSeconds: Int32
    let intervalSeconds: Int32
    /// The number of unacknowledged probes after which the connection fails.
    let probesMax: Int32

    /// SO_KEEPALIVE comes last, so that the kernel starts its timer only once.
    private var options: [(level: Int32, name: Int32, value: Int32)] {
        let tcp = Int32(IPPROTO_TCP)
        return [
            (tcp, TCP_KEEPIDLE, idleSeconds), (tcp, TCP_KEEPINTVL, intervalSeconds),
            (tcp, TCP_KEEPCNT, probesMax), (SOL_SOCKET, SO_KEEPALIVE, 1),
        ]
    }

    /// Enables the probes on a connected channel, unless it is a Unix socket.
    func enable(on channel: any Channel) {
        guard channel.localAddress?.port != nil else { return }
        for (level, name, value) in options {
            let option = ChannelOptions.Types.SocketOption(
                level: NIOBSDSocket.OptionLevel(rawValue: level),
                name: NIOBSDSocket.Option(rawValue: name))
            // This fails only on a closed channel.
            _ = channel.setOption(option, value: SocketOptionValue(value))
        }
    }

    /// Enables the probes on a socket; a Unix socket refuses the options, which is harmless.
    func enable(onDescriptor descriptor: Int32) {
        for (level, name, value) in options {
            var value = value
            setsockopt(descriptor, level, name, &value, socklen_t(MemoryLayout<Int32>.size))
        }
    }
}
