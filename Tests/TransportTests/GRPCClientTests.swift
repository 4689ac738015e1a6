// GRPCClientTests.swift: how the gRPC client names its server in a request.
// Belongs here: header values. Never here: sockets (Tests/Conformance).

import Testing

@testable import Transport

@Suite("gRPC client")
struct GRPCClientTests {
    @Test("the authority has an IPv6 address in brackets, and is localhost for a Unix socket")
    func origin() {
        func authority(_ host: String, _ port: Int?) -> String {
            GRPCClientSession.origin(of: ClientTarget(host: host, port: port)).authority
        }
        #expect(authority("::1", 2379) == "[::1]:2379")
        #expect(authority("127.0.0.1", 2379) == "127.0.0.1:2379")
        #expect(authority("/run/martlet.sock", nil) == "localhost")
    }
}
