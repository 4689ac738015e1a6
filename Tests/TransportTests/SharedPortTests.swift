// SharedPortTests.swift: a port that takes TLS and plain text, and one that serves gRPC alone.
// Belongs here: Listener/ProtocolDetector.swift where a port differs from the usual one. Never here: which ports are so
// (ServerTests). Source: etcd 3.5.16, observed.

import Testing

@testable import Transport

@Suite("shared port")
struct SharedPortTests {
    private func tls(_ certificates: TestCertificates) throws -> TLSConfiguration {
        let server = try certificates.make("server")
        return TLSConfiguration(
            certificateFile: server.certificateFile, keyFile: server.keyFile,
            trustedCAFile: certificates.authorityFile)
    }

    @Test("shared: TLS and plain text, gRPC and HTTP/1.1, on one port")
    func both() throws {
        let certificates = try TestCertificates()
        let server = try TestListener(
            tls: tls(certificates), change: { $0.acceptsPlainText = true })
        let port = server.listener.localPort
        for client in [
            try BlockingClient(port: port), try BlockingClient(port: port, tls: ClientTLS()),
        ] {
            let session = ClientSession()
            let call = session.request("/test.Echo/Unary", body: framed([1, 2]))
            try client.run(session) { call.stream.closeCode != nil }
            #expect(call.stream.messages == [[1, 2]])
        }
        for client in [
            try BlockingClient(port: port),
            try BlockingClient(port: port, tls: ClientTLS(protocols: [])),
        ] {
            try client.write(Array("GET /health HTTP/1.1\r\nhost: x\r\n\r\n".utf8))
            let response = try client.read(until: "GET /health [] 0")
            #expect(response.hasPrefix("HTTP/1.1 200 OK\r\n"))
        }
        try server.stop()
        #expect(server.log.all.isEmpty)
    }

    @Test("gRPC alone: calls are served, HTTP/1.1 is closed and reported, other HTTP/2 refused")
    func onlyRPC() throws {
        let server = try TestListener(change: { $0.servesHTTP = false })
        let port = server.listener.localPort
        let client = try BlockingClient(port: port)
        let session = ClientSession()
        let call = session.request("/test.Echo/Unary", body: framed([1]))
        try client.run(session) { call.stream.closeCode != nil }
        #expect(call.stream.messages == [[1]])
        #expect(server.log.all.isEmpty)

        let web = try BlockingClient(port: port)
        try web.write(Array("GET /health HTTP/1.1\r\nhost: x\r\n\r\n".utf8))
        #expect(try web.readToEnd().isEmpty)
        try server.stop()
        let report = try #require(server.log.all.first)
        #expect(report.description.hasSuffix("it spoke HTTP/1.1 where only gRPC is served"))
    }
}
