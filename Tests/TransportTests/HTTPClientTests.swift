// HTTPClientTests.swift: how the HTTP client reads responses and resolves redirects.
// Belongs here: bytes and locations. Never here: sockets (Tests/Conformance/test_discovery_http.py).

import Testing

@testable import Transport

@Suite("HTTP client")
struct HTTPClientTests {
    private static let ok = "HTTP/1.1 200 OK\r\n"
    private static let sized = "\(ok)Content-Length: 3\r\n\r\nabc"
    private static let chunked = "\(ok)Transfer-Encoding: chunked\r\n\r\n"
    private static let complete = [
        sized, "\(sized)and bytes after it",
        "\(chunked)2\r\nab\r\n1;x\r\nc\r\n0\r\nTrailing: 1\r\n\r\n",
        "HTTP/1.1 100 Continue\r\n\r\n\(sized)", "HTTP/1.0 100 Continue\r\n\r\n\(sized)",
        "HTTP/1.1 102 Processing\r\nConnection: close\r\n\r\n"
            + "HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n\(sized)",
    ]

    /// Status and body; nil if the reader wants more.
    private func read(
        _ bytes: some Collection<UInt8>, step: Int = 1 << 16, closes: Bool = false,
        method: String = "GET"
    ) throws -> String? {
        let reader = HTTPResponseReader(method: method)
        var rest = Array(bytes)[...]
        var response: HTTPClient.Response?
        while response == nil, !rest.isEmpty {
            response = try rest.prefix(step).withUnsafeBytes { try reader.read($0) }
            rest = rest.dropFirst(step)
        }
        if response == nil, closes { response = try reader.end() }
        return response.map { "\($0.status) \(String(decoding: $0.body, as: UTF8.self))" }
    }

    @Test("a response is read whole after any interim ones", arguments: complete, [1, 7, 1000])
    func responses(text: String, step: Int) throws {
        #expect(try read(text.utf8, step: step) == "200 abc")
    }

    @Test("a response without a length ends with the connection, unless it can have no body")
    func withoutLength() throws {
        #expect(try read("HTTP/1.0 404 Not Found\r\n\r\nno".utf8) == nil)
        #expect(try read("HTTP/1.0 404 Not Found\r\n\r\nno".utf8, closes: true) == "404 no")
        #expect(try read("HTTP/1.1 204 No Content\r\n\r\n".utf8) == "204 ")
        #expect(try read("\(Self.ok)\r\n".utf8, step: 1, method: "CONNECT") == "200 ")
    }

    @Test(
        "a truncated or malformed response is an error",
        arguments: [
            "", "HTTP/1.1 100 Continue\r\n\r\n", String(sized.dropLast()), "\(chunked)2\r\nab",
            "\(chunked)zz\r\n", "SSH-2.0\r\n\r\n", "\(ok)Content-Length: -1\r\n\r\n",
            "\(ok)Content-Length: 1\r\nContent-Length: 2\r\n\r\nab",
        ])
    func malformed(text: String) {
        #expect(throws: Transport.ClientError.self) { try read(text.utf8, closes: true) }
    }

    @Test("the size of a response is bounded")
    func bounded() {
        let body = [UInt8](repeating: 0x20, count: HTTPResponseReader.bytesMax)
        #expect(
            throws: Transport.ClientError.protocolError(
                reason: "the HTTP response is larger than 4 MiB")
        ) {
            try read(Array("\(Self.ok)\r\n".utf8) + body)
        }
    }

    @Test("corrupted responses give the same outcome however they are split, and never trap")
    func corrupted() {
        func outcome(_ bytes: [UInt8], step: Int) -> String? {
            do { return try read(bytes, step: step, closes: true) } catch { return nil }
        }
        for text in Self.complete {
            for place in 0..<text.utf8.count {
                for replacement in ["", "\r\n", " ", ":", "1", "\0"] {
                    var bytes = Array(text.utf8)
                    bytes.replaceSubrange(place...place, with: replacement.utf8)
                    #expect(outcome(bytes, step: 3) == outcome(bytes, step: 1000))
                }
            }
        }
    }

    private func origin(isSecure: Bool) -> HTTPDestination {
        var tls = Transport.ClientTLS()
        tls.trustedCAFile = "ca"
        tls.certificateFile = "own"
        tls.skipsVerification = true
        return HTTPDestination(
            target: ClientTarget(host: "a.test", port: 8, tls: isSecure ? tls : nil),
            path: "/b/c?q", headers: [("Authorization", "secret"), ("Content-Type", "form")])
    }

    @Test(
        "redirect: a location is resolved against the request",
        arguments: [
            ("/x?y=/..#z", "a.test:8/x?y=/.."), ("x/", "a.test:8/b/x/"), ("../../x", "a.test:8/x"),
            ("?y", "a.test:8/b/c?y"), (".", "a.test:8/b/"), ("/x:y", "a.test:8/x:y"),
            ("//D.test?y", "d.test:80/?y"), ("HTTPS://[::1]/x", "[::1]:443/x"),
            ("http://d.test:9", "d.test:9/"),
        ])
    func locations(location: String, expected: String) throws {
        let next = try origin(isSecure: false).redirected(to: location)
        #expect(next.target.authority + next.path == expected)
    }

    @Test(
        "redirect: credentials stay with their scheme, host and port",
        arguments: [
            ("/x", true), ("https://A.test:8/x", true), ("https://a.test:9/x", false),
            ("//d.test:8/x", false),
        ])
    func credentials(location: String, isSameOrigin: Bool) throws {
        let next = try origin(isSecure: true).redirected(to: location)
        #expect(next.headers.map(\.1) == (isSameOrigin ? ["secret", "form"] : ["form"]))
        #expect(next.target.tls?.certificateFile == (isSameOrigin ? "own" : ""))
        #expect(next.target.tls?.skipsVerification == isSameOrigin)
        #expect(next.target.tls?.trustedCAFile == "ca")
    }

    @Test(
        "redirect: a downgrade or an invalid location is refused",
        arguments: [
            "http://a.test:8/x", "", "/x y", "/x\r\nA: b", "file:///x", "https:x", "https:///x",
            "https://user@d.test/", "https://user:1@d.test/", "https://d.test:0/", "https://[::1/",
        ])
    func refusedLocations(location: String) {
        #expect(throws: Transport.ClientError.self) {
            try origin(isSecure: true).redirected(to: location)
        }
    }
}
