// HTTP1Request.swift: a request as NIO's parser gives it.
// Belongs here: its fields, what it asks of the connection. Never here: its target (HTTPTarget.swift), its body.

internal import Calls
import NIOHTTP1

extension HTTPRequest {
    init(_ head: HTTPRequestHead, peer: PeerInfo) {
        self.init(
            method: head.method.rawValue, target: head.uri,
            headers: head.headers.map { ($0.name.lowercased(), $0.value) }, body: [], peer: peer)
    }

    /// Whether the client wants to go on with another protocol, as NIO's parser judges it.
    ///
    /// To the parser `Proxy-Connection` is the same as `Connection`.
    var requestsUpgrade: Bool {
        if method == "CONNECT" { return true }
        guard header("upgrade") != nil else { return false }
        return headers.contains { name, value in
            (name == "connection" || name == "proxy-connection")
                && value.lowercased().contains("upgrade")
        }
    }
}
