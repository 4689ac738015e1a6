// HTTP1Request.swift: converts NIO's request head to an `HTTPRequest`.
// Belongs here: the fields, and detecting upgrades. Never here: the request target (HTTPTarget.swift), the body.

internal import Calls
import NIOHTTP1

extension HTTPRequest {
    init(_ head: HTTPRequestHead, peer: PeerInfo) {
        self.init(
            method: head.method.rawValue, target: head.uri,
            headers: head.headers.map { ($0.name.lowercased(), $0.value) }, body: [], peer: peer)
    }

    /// Whether NIO's parser treats the request as a protocol upgrade; it reads `Proxy-Connection` like `Connection`.
    var requestsUpgrade: Bool {
        if method == "CONNECT" { return true }
        guard header("upgrade") != nil else { return false }
        return headers.contains { name, value in
            (name == "connection" || name == "proxy-connection")
                && value.lowercased().contains("upgrade")
        }
    }
}
