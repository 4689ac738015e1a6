// HostAddresses.swift: the IP addresses of this host.
// Belongs here: listing them, which of them last, and trying a port. Never here: flags and messages.
// Source: getifaddrs(3); RFC 3927 and RFC 4291 for link-local addresses; RFC 8981 for temporary ones, which have
// IFA_F_TEMPORARY of <linux/if_addr.h> in the fifth column of /proc/net/if_inet6.

import Glibc
import NIOCore
import NIOPosix

package enum HostAddresses {
    /// An address of an interface that is up.
    struct Assignment {
        let text: String
        let bytes: [UInt8]
        let mask: [UInt8]
        var isTemporary = false

        var prefixLength: Int { mask.reduce(0) { $0 + $1.nonzeroBitCount } }

        func isInSubnet(_ other: [UInt8]) -> Bool {
            other.count == bytes.count
                && mask.indices.allSatisfy { (other[$0] ^ bytes[$0]) & mask[$0] == 0 }
        }
    }

    /// The addresses at which other hosts may reach this one: those of IPv4 if there are any, and else those of IPv6.
    package static var reachable: [String] {
        let all = assignments(withLoopback: false).filter { !$0.isTemporary }.map(\.text)
            .filter { !$0.hasPrefix("169.254.") && !$0.hasPrefix("fe80:") }
        let fours = all.filter { !$0.contains(":") }
        return fours.isEmpty ? all : fours
    }

    /// Whether an IP address is assigned to this host.
    package static func isOwn(_ address: String) -> Bool {
        let wanted = bytes(of: address)
        return assignments(withLoopback: true).contains { $0.bytes == wanted }
    }

    /// Whether an IP address lies outside all subnets of this host, as the public address of a NAT does.
    package static func isRemote(_ address: String) -> Bool {
        let wanted = bytes(of: address)
        return !wanted.isEmpty
            && !assignments(withLoopback: true).contains { $0.isInSubnet(wanted) }
    }

    /// The address to advertise in place of the source address of a connection.
    package static func lasting(for source: String) -> String {
        lasting(for: source, among: assignments(withLoopback: false))
    }

    /// Replaces a temporary or floating address by the one with which the host belongs to that subnet.
    ///
    /// A temporary address ends with a reboot, and a floating one usually has no subnet of its own.
    static func lasting(for source: String, among all: [Assignment]) -> String {
        let wanted = bytes(of: source)
        guard let own = all.first(where: { $0.bytes == wanted }),
            own.isTemporary || own.prefixLength == 8 * wanted.count
        else { return source }
        let others = all.filter { !$0.isTemporary && $0.isInSubnet(wanted) }
        return others.min { $0.prefixLength < $1.prefixLength }?.text ?? source
    }

    private static func assignments(withLoopback: Bool) -> [Assignment] {
        var list: UnsafeMutablePointer<ifaddrs>?
        guard getifaddrs(&list) == 0, let list else { return [] }
        defer { freeifaddrs(list) }
        let examined = UInt32(IFF_UP | (withLoopback ? 0 : IFF_LOOPBACK))
        let temporary = temporaryAddresses
        return sequence(first: list.pointee) { $0.ifa_next?.pointee }.compactMap { entry in
            guard entry.ifa_flags & examined == UInt32(IFF_UP),
                let address = entry.ifa_addr.flatMap({ text(of: $0) }),
                let mask = entry.ifa_netmask.flatMap({ text(of: $0) })
            else { return nil }
            let own = bytes(of: address)
            let digits = own.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
            return Assignment(
                text: address, bytes: own, mask: bytes(of: mask),
                isTemporary: temporary.contains(digits))
        }.filter { $0.bytes.count == $0.mask.count }
    }

    /// Each as 32 hexadecimal digits.
    private static var temporaryAddresses: Set<String> {
        guard let file = fopen("/proc/net/if_inet6", "re") else { return [] }
        defer { fclose(file) }
        var found = Set<String>()
        var line = [CChar](repeating: 0, count: 256)
        while fgets(&line, 256, file) != nil {
            let bytes = line.prefix { $0 != 0 }.map(UInt8.init(bitPattern:))
            let columns = String(decoding: bytes, as: UTF8.self).split(separator: " ")
            if columns.count > 4, let flags = Int(columns[4], radix: 16), flags & 1 != 0 {
                found.insert(String(columns[0]))
            }
        }
        return found
    }

    /// Empty unless it is an IP address without a zone.
    static func bytes(of address: String) -> [UInt8] {
        let isV6 = address.contains(":")
        var bytes = [UInt8](repeating: 0, count: isV6 ? 16 : 4)
        return inet_pton(isV6 ? AF_INET6 : AF_INET, address, &bytes) == 1 ? bytes : []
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
