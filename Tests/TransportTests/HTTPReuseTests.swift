// HTTPReuseTests.swift: which connections and TLS contexts the HTTP client uses again.
// Belongs here: the rules. Never here: sockets (Tests/Conformance/test_bucket_connections.py).

import Calls
import Glibc
import NIOCore
import Testing

@testable import Transport

@Suite("HTTP reuse")
struct HTTPReuseTests {
    private static let sized = "Content-Length: 3\r\n\r\nabc"
    private static let responses: [(String, Bool)] = [
        ("HTTP/1.1 200 OK\r\n\(sized)", true), ("HTTP/1.1 204 No Content\r\n\r\n", true),
        ("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\n\r\n", true),
        ("HTTP/1.1 200 OK\r\n\(sized)H", false), ("HTTP/1.1 204 No Content\r\n\r\nH", false),
        ("HTTP/1.1 200 OK\r\nConnection: Close\r\n\(sized)", false),
        ("HTTP/1.0 200 OK\r\n\(sized)", false), ("HTTP/1.1 200 OK\r\n\r\nabc", false),
    ]

    @Test(
        "a connection is kept only after a delimited response that nothing follows",
        arguments: responses)
    func framing(text: String, isKept: Bool) throws {
        let reader = HTTPResponseReader(method: "GET")
        _ = try Array(text.utf8).withUnsafeBytes { try reader.read($0) }
        #expect(reader.allowsReuse == isKept)
    }

    private func mayReuse(_ method: String, header: String = "a", age: Int64 = 40, idle: Int64 = 0)
        -> Bool
    {
        let request = HTTPClient.Request(
            method: method, path: "/", headers: [(header, "*")], body: [], timeoutsMax: 1,
            bytesMax: nil)
        return HTTPConnectionPool.mayReuse(for: request, age: .seconds(age), idle: .seconds(idle))
    }

    @Test("a request that cannot be repeated gets a new connection")
    func idempotency() {
        #expect(mayReuse("PUT") && mayReuse("DELETE"))
        #expect(!mayReuse("POST"))
        #expect(!mayReuse("PUT", header: "If-None-Match"))
    }

    @Test("old and idle connections are replaced, and sooner for a write")
    func expiry() {
        #expect(mayReuse("GET", idle: 8))
        #expect(!mayReuse("PUT", idle: 8))
        #expect(!mayReuse("GET", idle: 30))
        #expect(!mayReuse("GET", age: 60))
    }

    @Test("CAs are parsed again only after a change, a failed verification or a long time")
    func contexts() throws {
        let own = try TestCertificates()
        let other = try TestCertificates("other")
        defer { withExtendedLifetime((own, other)) {} }
        var settings = Transport.ClientTLS()
        settings.trustedCAFile = own.authorityFile
        let cache = ClientContextCache(settings, speaking: "http/1.1")
        let now = NIODeadline.now()
        var seen = [try cache.current(at: now)]
        func isReloaded(after delay: TimeAmount = .zero) throws -> Bool {
            let context = try cache.current(at: now + delay)
            defer { seen.append(context) }
            return context !== seen.last
        }
        #expect(try isReloaded(after: .minutes(9)) == false)
        cache.invalidate(seen[0])
        #expect(try isReloaded() == true)
        cache.invalidate(seen[0])
        #expect(try isReloaded() == false)
        #expect(rename(other.authorityFile, own.authorityFile) == 0)
        #expect(try isReloaded() == true)
        #expect(try isReloaded(after: ClientContextCache.ageMax) == true)
        unlink(own.authorityFile)
        #expect(throws: Transport.ClientError.self) { try cache.current(at: now) }
    }
}
