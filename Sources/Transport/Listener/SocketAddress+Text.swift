// SocketAddress+Text.swift: formats the remote address of a connection.
// Belongs here: the canonical text of an address. Never here: listen addresses (ListeningHost.swift).

import NIOCore

extension SocketAddress {
    /// The IP address; nil for a Unix socket.
    ///
    /// A dual-stack socket reports an IPv4 client as `::ffff:10.0.0.2`; this returns `10.0.0.2`, as in certificates.
    var hostText: String? {
        guard let text = ipAddress else { return nil }
        let prefix = "::ffff:"
        // Without dots, this is a real IPv6 address that merely starts with the prefix.
        guard text.hasPrefix(prefix), text.contains(".") else { return text }
        return String(text.dropFirst(prefix.count))
    }

    /// The IP address and port; nil for a Unix socket.
    var text: String? {
        guard let host = hostText, let port else { return nil }
        return host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
    }
}
