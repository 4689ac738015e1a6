// HostAddresses.swift: the IP addresses of this host.
// Belongs here: listing them, and trying a port. Never here: choosing one.
// Source: getifaddrs(3); RFC 3927 and RFC 4291 for link-local addresses.

import Glibc
import NIOCore
import NIOPosix

package enum HostAddresses {
    /// The addresses at which other hosts may reach this one: those of IPv4 if there are any, and else those of IPv6.
    package static var reachable: [String] {
        var list: UnsafeMutablePointer<ifaddrs>?
        guard getifaddrs(&list) == 0, let list else { return [] }
        defer { freeifaddrs(list) }
        let all = sequence(first: list.pointee) { $0.ifa_next?.pointee }
            .filter { $0.ifa_flags & UInt32(IFF_UP | IFF_LOOPBACK) == UInt32(IFF_UP) }
            .compactMap { $0.ifa_addr.flatMap { text(of: $0) } }
            .filter { !$0.hasPrefix("169.254.") && !$0.hasPrefix("fe80:") }
        let fours = all.filter { !$0.contains(":") }
        return fours.isEmpty ? all : fours
    }

    package static func resolves(_ host: String) -> Bool {
        var list: UnsafeMutablePointer<addrinfo>?
        defer { if let list { freeaddrinfo(list) } }
        return getaddrinfo(host, nil, nil, &list) == 0
    }

    /// Why this host cannot listen at an address; nil if it can.
    package static func obstacle(host: String, port: Int) -> String? {
        let bootstrap = ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
        do {
            try ListeningHost.bind(host, port: port) { try bootstrap.bind(to: $0).wait() }.close()
                .wait()
            return nil
        } catch {
            return SystemErrorText.of(error)
        }
    }

    /// Nil unless it is an IP address.
    static func text(of address: UnsafePointer<sockaddr>) -> String? {
        let family = Int32(address.pointee.sa_family)
        guard family == AF_INET || family == AF_INET6 else { return nil }
        let length =
            family == AF_INET ? MemoryLayout<sockaddr_in>.size : MemoryLayout<sockaddr_in6>.size
        var name = [CChar](repeating: 0, count: 128)
        guard getnameinfo(address, socklen_t(length), &name, 128, nil, 0, NI_NUMERICHOST) == 0
        else { return nil }
        return String(decoding: name.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
    }
}
