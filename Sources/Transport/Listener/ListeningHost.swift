// ListeningHost.swift: maps the host of a listen URL to the address to bind.
// Belongs here: the choice between IPv4 and IPv6. Never here: options of sockets (Listener.swift, PeerListener.swift).
// Source: Go's net.Listen, which etcd uses.
// NIO's bind(host:port:) is not used: it resolves with AI_ADDRCONFIG, which rejects even a literal address when no
// interface other than loopback has an address of that family.

import Glibc
import NIOCore

package enum ListeningHost {
    /// A host name that does not resolve.
    struct UnknownHost: Error, CustomStringConvertible {
        var description: String { "the host name has no address" }
    }

    /// Calls `attempt` to bind the address that Go would choose for `host`; `attempt` throws `IOError` on failure.
    ///
    /// The next candidate is tried only if the system lacks an address or its family; an address in use is an error.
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

    /// Why a listener could not be bound now; nil if it could.
    ///
    /// The trial socket never listens, so it takes no connection.
    package static func bindError(_ host: String, port: Int) -> String? {
        do {
            try bind(host, port: port) { address in
                let code = address.withSockAddr { address, size -> Int32 in
                    let kind = Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue)
                    let trial = socket(Int32(address.pointee.sa_family), kind, 0)
                    guard trial >= 0 else { return errno }
                    defer { close(trial) }
                    var isOn: Int32 = 1
                    setsockopt(trial, SOL_SOCKET, SO_REUSEADDR, &isOn, 4)
                    return Glibc.bind(trial, address, socklen_t(size)) == 0 ? 0 : errno
                }
                if code != 0 { throw IOError(errnoCode: code, reason: "bind") }
            }
            return nil
        } catch {
            return SystemErrorText.of(error)
        }
    }

    /// The candidate addresses, in order of preference.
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
            guard case .success(let found) = PeerResolver.systemAddresses(of: host) else {
                return []
            }
            return found
        }
    }
}
