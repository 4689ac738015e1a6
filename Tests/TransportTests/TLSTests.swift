// TLSTests.swift: TLS over real sockets against OpenSSL's own client, and the errors of bad
// configurations. Source: Rules.md G15 and etcd's security flags.

import COpenSSL
import Glibc
import Testing

@testable import Transport

/// Answers in two parts, the second once most of the first is taken.
private final class TwoParts: HTTPHandler {
    static let part = (0..<300_000).map { UInt8(truncatingIfNeeded: $0 &* 7) }

    func handle(_ request: HTTPRequest, respond: @escaping @Sendable (HTTPResponse) -> Void) {}

    func open(_ request: HTTPRequest, _ stream: HTTPStream) -> Bool {
        stream.begin(status: 200, headers: [])
        stream.write(Self.part)
        return true
    }

    func drained(_ stream: HTTPStream) {
        stream.write(Self.part)
        stream.end()
    }
}

@Suite("TLS")
struct TLSTests {
    private func configuration(
        _ certificates: TestCertificates, requireClient: Bool = false,
        _ change: (inout TLSConfiguration) -> Void = { _ in }
    ) throws -> TLSConfiguration {
        let server = try certificates.make("server")
        var configuration = TLSConfiguration(
            certificateFile: server.certificateFile, keyFile: server.keyFile,
            trustedCAFile: certificates.authorityFile, requireClientCertificate: requireClient)
        change(&configuration)
        return configuration
    }

    @Test("TLS: a unary call over each version", arguments: [TLS1_2_VERSION, TLS1_3_VERSION])
    func unary(version: Int32) throws {
        let certificates = try TestCertificates()
        let server = try TestListener(tls: configuration(certificates))
        let client = try BlockingClient(
            port: server.listener.localPort, tls: ClientTLS(maximumVersion: version))
        #expect(client.tlsVersion == version)
        #expect(client.applicationProtocol == "h2")
        let session = ClientSession(windowBytes: 16 << 20)
        let message = (0..<1_000_000).map { UInt8(truncatingIfNeeded: $0 &* 7) }

        let call = session.request("/test.Echo/Unary", body: framed(message))
        try client.run(session) { call.stream.closeCode != nil }

        #expect(call.stream.messages == [message])
        #expect(call.stream.grpcStatus == 0)
        try server.stop()
        #expect(server.log.all.isEmpty)
    }

    @Test(
        "TLS: ALPN prefers h2, takes http/1.1, and goes by the first bytes without ALPN",
        arguments: [
            (["http/1.1", "h2"], "h2"), (["http/1.1"], "http/1.1"), ([], nil),
        ] as [([String], String?)])
    func alpn(offered: [String], chosen: String?) throws {
        let certificates = try TestCertificates()
        let server = try TestListener(tls: configuration(certificates))
        let client = try BlockingClient(
            port: server.listener.localPort, tls: ClientTLS(protocols: offered))

        #expect(client.applicationProtocol == chosen)
        if chosen == "h2" {
            let session = ClientSession()
            let call = session.request("/test.Echo/Unary", body: framed([1]))
            try client.run(session) { call.stream.closeCode != nil }
            #expect(call.stream.messages == [[1]])
        } else {
            try client.write(Array("GET /health HTTP/1.1\r\nhost: x\r\n\r\n".utf8))
            let response = try client.read(until: "GET /health [] 0")
            #expect(response.hasPrefix("HTTP/1.1 200 OK\r\n"))
        }
        try server.stop()
    }

    @Test("TLS: what is written once the last bytes have left is whole, and so is the end")
    func writtenWhileFlushing() throws {
        let certificates = try TestCertificates()
        let server = try TestListener(tls: configuration(certificates), http: { TwoParts() })
        let client = try BlockingClient(
            port: server.listener.localPort, tls: ClientTLS(protocols: ["http/1.1"]))

        // In HTTP/1.0 the body comes as it is, and its end is that of the connection.
        try client.write(Array("GET / HTTP/1.0\r\n\r\n".utf8))
        let response = try client.readToEnd()

        #expect(Array(response.suffix(2 * TwoParts.part.count)) == TwoParts.part + TwoParts.part)
        #expect(client.hasHeardEnd)
        try server.stop()
    }

    @Test("TLS: a client that offers only unknown protocols is refused")
    func unknownProtocol() throws {
        let certificates = try TestCertificates()
        let server = try TestListener(tls: configuration(certificates))

        #expect(throws: ClientError.self) {
            try BlockingClient(
                port: server.listener.localPort, tls: ClientTLS(protocols: ["spdy/3"]))
        }

        try server.stop()
        #expect(server.log.all.count == 1)
    }

    @Test(
        "client certificate: a valid one is accepted and its last common name is known",
        arguments: [[], ["root", "bob"]] as [[String]])
    func clientCertificate(earlierNames: [String]) throws {
        let certificates = try TestCertificates()
        let server = try TestListener(tls: configuration(certificates, requireClient: true))
        let pair = try certificates.make("alice", earlierNames: earlierNames)
        let client = try BlockingClient(
            port: server.listener.localPort, tls: ClientTLS(certificate: pair))
        let session = ClientSession()

        let call = session.request("/test.Echo/List", body: framed([]))
        try client.run(session) { call.stream.closeCode != nil }

        #expect(call.stream.messages == [Array("alice".utf8)])
        try server.stop()
        #expect(server.log.all.isEmpty)
    }

    @Test("client certificate: one of another authority is refused with a clear text")
    func wrongCertificate() throws {
        let certificates = try TestCertificates()
        let strangers = try TestCertificates()
        let server = try TestListener(tls: configuration(certificates, requireClient: true))
        let pair = try strangers.make("mallory")

        refuses(server, pair)

        try server.stop()
        guard case .handshakeFailed(_, let reason, _) = try #require(server.log.all.first) else {
            Issue.record("\(server.log.all)")
            return
        }
        #expect(reason.contains("certificate verify failed"))
    }

    @Test("client certificate: none at all is refused")
    func noCertificate() throws {
        let certificates = try TestCertificates()
        let server = try TestListener(tls: configuration(certificates, requireClient: true))

        refuses(server, nil)

        try server.stop()
        guard case .handshakeFailed(_, let reason, _) = try #require(server.log.all.first) else {
            Issue.record("\(server.log.all)")
            return
        }
        #expect(reason.contains("peer did not return a certificate"))
    }

    // With TLS 1.3 the client believes the handshake is over before the server has judged: the
    // refusal is seen at the first read.
    private func refuses(_ server: TestListener, _ pair: TestCertificates.Pair?) {
        #expect(throws: ClientError.self) {
            let client = try BlockingClient(
                port: server.listener.localPort, tls: ClientTLS(certificate: pair))
            guard try client.readToEnd().isEmpty else { return }
            throw ClientError(what: "closed")
        }
    }

    @Test("TLS: plain text on the TLS port is reported and the connection closed")
    func plainText() throws {
        let certificates = try TestCertificates()
        let server = try TestListener(tls: configuration(certificates))
        let client = try BlockingClient(port: server.listener.localPort)

        try client.write(Array("GET / HTTP/1.1\r\n\r\n".utf8))

        #expect(try client.readToEnd().isEmpty)
        try server.stop()
        guard case .plainTextOnTLS = try #require(server.log.all.first) else {
            Issue.record("\(server.log.all)")
            return
        }
    }

    @Test("TLS: a client hello on the plain port is reported and the connection closed")
    func helloOnPlain() throws {
        let server = try TestListener()

        #expect(throws: ClientError.self) {
            try BlockingClient(port: server.listener.localPort, tls: ClientTLS())
        }

        try server.stop()
        guard case .tlsOnPlainText = try #require(server.log.all.first) else {
            Issue.record("\(server.log.all)")
            return
        }
    }

    @Test("TLS: a client that does not finish its handshake in time is disconnected")
    func handshakeTimeout() throws {
        let certificates = try TestCertificates()
        var limits = ConnectionLimits()
        limits.handshakeTimeoutNanoseconds = 50_000_000
        let server = try TestListener(tls: configuration(certificates), limits: limits)
        let client = try BlockingClient(port: server.listener.localPort)

        try client.write([0x16, 3, 1])

        #expect(try client.readToEnd().isEmpty)
        try server.stop()
        guard case .connectionTimedOut(_, "TLS handshake") = try #require(server.log.all.first)
        else {
            Issue.record("\(server.log.all)")
            return
        }
    }

    // Without this, each probe of a load balancer is a warning, and counts as a failure of clients.
    @Test("TLS: a client that connects and leaves without a byte is no failed handshake")
    func probe() throws {
        let certificates = try TestCertificates()
        let server = try TestListener(tls: configuration(certificates))

        _ = try BlockingClient(port: server.listener.localPort)
        // One loop serves both: once it answers the second it has seen the first one leave.
        let client = try BlockingClient(port: server.listener.localPort, tls: ClientTLS())
        let session = ClientSession()
        let call = session.request("/test.Echo/Unary", body: framed([1]))
        try client.run(session) { call.stream.closeCode != nil }

        #expect(call.stream.messages == [[1]])
        try server.stop()
        #expect(server.log.all.isEmpty)
    }

    @Test("TLS: versions outside the allowed range are refused")
    func versions() throws {
        let certificates = try TestCertificates()
        let server = try TestListener(
            tls: configuration(certificates) { $0.minimumVersion = .tls13 })

        #expect(throws: ClientError.self) {
            try BlockingClient(
                port: server.listener.localPort, tls: ClientTLS(maximumVersion: TLS1_2_VERSION))
        }

        try server.stop()
    }

    @Test(
        "TLS 1.2 suites: Go's, IANA's and OpenSSL's names are understood",
        arguments: [
            "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", "ECDHE-ECDSA-AES256-GCM-SHA384",
            "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305",
        ])
    func cipherSuites(name: String) throws {
        let certificates = try TestCertificates()
        let server = try TestListener(
            tls: configuration(certificates) {
                $0.cipherSuites = [name, "TLS_AES_128_GCM_SHA256"]
            })
        let client = try BlockingClient(
            port: server.listener.localPort, tls: ClientTLS(maximumVersion: TLS1_2_VERSION))

        #expect(client.applicationProtocol == "h2")
        try server.stop()
    }

    @Test("configuration: each fault has its own error that names the file")
    func faults() throws {
        let certificates = try TestCertificates()
        let good = try configuration(certificates)
        let other = try certificates.make("other")
        func error(_ change: (inout TLSConfiguration) -> Void) -> TransportError? {
            var bad = good
            change(&bad)
            do throws(TransportError) {
                _ = try TLSContext(bad)
                return nil
            } catch {
                return error
            }
        }

        #expect(
            error { $0.certificateFile = "/nowhere/cert.pem" }?.description
                == "cannot use TLS file /nowhere/cert.pem: No such file or directory")
        #expect(
            error { $0.keyFile = other.keyFile }
                == .keyMismatch(certificateFile: good.certificateFile, keyFile: other.keyFile))
        #expect(
            error { $0.keyFile = good.certificateFile }?.description.hasPrefix(
                "cannot use TLS file \(good.certificateFile): ") == true)
        #expect(
            error { $0.trustedCAFile = "/nowhere/ca.pem" }?.description.hasPrefix(
                "cannot use TLS file /nowhere/ca.pem: ") == true)
        #expect(
            error { $0.cipherSuites = ["NONSENSE"] }
                == .tlsSetting("unknown TLS cipher suite NONSENSE"))
        #expect(
            error {
                $0.minimumVersion = .tls13
                $0.maximumVersion = .tls12
            } == .tlsSetting("the maximum TLS version is lower than the minimum"))
        #expect(error { _ in } == nil)
    }

    @Test("reload: files that could not be loaded are tried again, whatever their stamps say")
    func reloadAgain() throws {
        let certificates = try TestCertificates()
        let configuration = try configuration(certificates)
        let log = EventLog()
        let source = try TLSContextSource(configuration) { log.append($0) }
        let first = source.current(at: 0)
        let key = open(configuration.keyFile, O_RDWR)
        defer { close(key) }
        var good = [UInt8](repeating: 0, count: 4_096)
        let count = pread(key, &good, good.count, 0)
        pwrite(key, [UInt8](repeating: 32, count: count), count, 0)
        let kept = source.current(at: 10_000_000_000)
        #expect(kept.certificate == first.certificate)
        #expect(source.current(at: 20_000_000_000) === kept)
        #expect(log.all.count == 1)

        // Mended without a trace in the stamp, as a wrong owner is.
        var info = stat()
        fstat(key, &info)
        pwrite(key, good, count, 0)
        futimens(key, [info.st_atim, info.st_mtim])

        #expect(source.current(at: 30_000_000_000) !== kept)
        #expect(log.all.last == .certificatesReloaded(file: configuration.certificateFile))
    }

    @Test("expiry: a certificate that has run out is told of, and one that soon will for its age")
    func expiry() throws {
        let certificates = try TestCertificates()
        func warning(_ name: String, _ lastsSeconds: Int) throws -> String? {
            let pair = try certificates.make(name, lastsSeconds: lastsSeconds)
            let text = CertificateExpiry.warning(file: pair.certificateFile)
            #expect(text?.contains("\(pair.certificateFile) (CN=\(name)) ") != false)
            return text
        }
        #expect(try warning("over", -60)?.contains(" expired on 20") == true)
        #expect(try warning("soon", 600)?.contains(" expires on 20") == true)
        #expect(try warning("day", 86_400) == nil)
        #expect(try warning("year", 365 * 86_400) == nil)
        #expect(CertificateExpiry.warning(file: "/nowhere/cert.pem") == nil)
    }

    @Test("expiry: a certificate that is loaded anew is looked at again, and used")
    func expiredReload() throws {
        let certificates = try TestCertificates()
        let log = EventLog()
        let source = try TLSContextSource(configuration(certificates)) { log.append($0) }
        let first = source.current(at: 0)
        let over = try certificates.make("ended-server-name", named: "server", lastsSeconds: -60)
        #expect(source.current(at: 10_000_000_000) !== first)
        #expect(log.all.count == 2)
        #expect(log.all.first == .certificatesReloaded(file: over.certificateFile))
        guard case .certificateWarning(let text)? = log.all.last else {
            Issue.record("\(log.all)")
            return
        }
        #expect(text.contains("(CN=ended-server-name) expired on "))
    }

    @Test("expiry: the certificate in use is looked at, not a new one without its key")
    func expiryInUse() throws {
        let certificates = try TestCertificates()
        let configuration = try configuration(certificates)
        _ = try certificates.make("short-lived", named: "server", lastsSeconds: 600)
        let log = EventLog()
        let source = try TLSContextSource(configuration) { log.append($0) }
        _ = source.current(at: 0)
        _ = try certificates.make("renewed", named: "server")
        try empty(configuration.keyFile)

        // The second look comes a day later and finds nothing changed.
        for (look, now) in [10_000_000_000, 86_410_000_000_000].enumerated() {
            _ = source.current(at: Int64(now))
            #expect(log.all.count == 2 * (look + 1))
            guard case .certificateWarning(let text)? = log.all.last else {
                Issue.record("\(log.all)")
                return
            }
            #expect(text.contains("(CN=short-lived) expires on "))
        }
    }

    @Test("reload: revocation lists count although the certificate's key can't be loaded")
    func revokedWithoutKey() throws {
        let certificates = try TestCertificates()
        let list = try certificates.revoke([])
        let configuration = try configuration(certificates) { $0.revocationFile = list }
        let alice = try certificates.make("alice")
        let log = EventLog()
        let source = try TLSContextSource(configuration) { log.append($0) }
        let first = source.current(at: 0)
        try empty(configuration.keyFile)
        #expect(try verdict(source.current(at: 10_000_000_000), on: alice) == X509_V_OK)

        _ = try certificates.revoke([alice.certificateFile])

        let last = source.current(at: 20_000_000_000)
        #expect(try verdict(last, on: alice) == X509_V_ERR_CERT_REVOKED)
        #expect(last.certificate == first.certificate)
        // Told for each change of the files.
        #expect(log.all.count == 2)
        #expect(log.all.first == log.all.last)
    }

    /// What a context makes of a certificate, as OpenSSL's number.
    private func verdict(_ context: TLSContext, on pair: TestCertificates.Pair) throws -> Int32 {
        let certificate = try #require(CertificateExpiry.first(in: pair.certificateFile))
        defer { X509_free(certificate) }
        let check = try #require(X509_STORE_CTX_new())
        defer { X509_STORE_CTX_free(check) }
        let store = SSL_CTX_get_cert_store(context.pointer)
        #expect(X509_STORE_CTX_init(check, store, certificate, nil) == 1)
        X509_verify_cert(check)
        return X509_STORE_CTX_get_error(check)
    }

    private func empty(_ path: String) throws {
        let file = try #require(BIO_new_file(path, "w"))
        BIO_free(file)
    }

    @Test("reload: changed certificate files are used for new connections, broken ones are not")
    func reload() throws {
        let certificates = try TestCertificates()
        let log = EventLog()
        let source = try TLSContextSource(configuration(certificates)) { log.append($0) }
        let first = source.current(at: 0)
        #expect(source.current(at: 10_000_000_000) === first)

        let renewed = try certificates.make("renewed-server-name", named: "server")
        #expect(source.current(at: 10_500_000_000) === first)
        let second = source.current(at: 20_000_000_000)
        #expect(second !== first)
        _ = try certificates.make("unrelated")
        try empty(renewed.keyFile)
        #expect(source.current(at: 30_000_000_000).certificate == second.certificate)

        #expect(log.all.count == 2)
        #expect(log.all.first == .certificatesReloaded(file: renewed.certificateFile))
        guard case .certificateReloadFailed? = log.all.last else {
            Issue.record("\(log.all)")
            return
        }
    }
}
