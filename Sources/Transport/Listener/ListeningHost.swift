// ListeningHost.swift: which addresses a host to listen at stands for.
// Belongs here: the choice between IPv4 and IPv6. Never here: options of sockets (Listener.swift, PeerListener.swift).
// Source: Go's net.Listen, by which etcd listens.
// NIO's bind(host:port:) is not used: it resolves with AI_ADDRCONFIG, which rejects even a literal address when no
// interface other than loopback has an address of that family.

import NIOCore

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#endif

enum ListeningHost {
    /// A host name that does not resolve.
    struct UnknownHost: Error, CustomStringConvertible {
        var description: String { "the host name has no address" }
    }

    /// Binds the address that Go takes for this host, by `attempt`, which throws `IOError` if it fails.
    ///
    /// The next address is only tried where the system lacks the previous one: an address in use is an error.
    static func bind<Socket>(
        _ host: String, port: Int, _ attempt: (SocketAddress) throws -> Socket
    ) throws -> Socket {
        var failure: any Error = UnknownHost()
        for var address in addresses(of: host) {
            address.port = port
            do {
                return try attempt(address)
            } catch let error as IOError
                where [EAFNOSUPPORT, EPROTONOSUPPORT, EADDRNOTAVAIL].contains(error.errnoCode)
            {
                failure = error
            }
        }
        throw failure
    }

    /// The candidates, in order of preference.
    ///
    /// Either wildcard means all addresses of both families, because NIO's IPv6 sockets accept IPv4 too. `localhost`
    /// prefers 127.0.0.1, whatever the hosts file says.
    private static func addresses(of host: String) -> [SocketAddress] {
        let hosts =
            switch host {
            case "0.0.0.0", "::": ["::", "0.0.0.0"]
            case "localhost": ["127.0.0.1", "::1"]
            default: [host]
            }
        return hosts.flatMap { host -> [SocketAddress] in
            guard case .success(let found) = PeerResolver.systemAddresses(of: host) else { return [] }
            return found
        }
    }
}
