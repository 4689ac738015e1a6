// ClientCertificateTests.swift: whose certificates let a client in, where OpenSSL by itself would judge
// otherwise than Go. Belongs here: chains, purposes, revocation. Never here: handshakes (TLSTests.swift),
// names (PeerTLSTests.swift).

import COpenSSL
import Testing

@testable import Transport

@Suite("client certificates")
struct ClientCertificateTests {
    /// Has a certificate name the serial number of its issuer's, beside the key identifier.
    private static let wholeIssuer = (NID_authority_key_identifier, "keyid,issuer:always")

    /// A server that trusts the authorities of a file; by default it is that of its own certificate.
    private func server(
        _ certificates: TestCertificates, trusts file: String? = nil, revoked list: String? = nil
    ) throws -> TLSConfiguration {
        let pair = try certificates.make("server")
        return TLSConfiguration(
            certificateFile: pair.certificateFile, keyFile: pair.keyFile,
            trustedCAFile: file ?? certificates.authorityFile, revocationFile: list,
            requireClientCertificate: true)
    }

    /// Why a server refuses this certificate; nil if it does not.
    private func refusal(
        of pair: TestCertificates.Pair, by configuration: TLSConfiguration
    ) throws -> String? {
        let server = try TestListener(tls: configuration)
        // In TLS 1.2 the client knows the verdict once its handshake ends.
        let tls = ClientTLS(certificate: pair, maximumVersion: TLS1_2_VERSION)
        var client: BlockingClient?
        do {
            client = try BlockingClient(port: server.listener.localPort, tls: tls)
        } catch {}
        try server.stop()
        return client == nil ? server.log.all.map(\.description).joined() : nil
    }

    @Test("authority: an intermediate alone in the CA file lets in whom it signed, and nobody else")
    func intermediate() throws {
        let root = try TestCertificates()
        let between = try TestCertificates("intermediate authority", issuer: root)
        let alice = try between.make("alice")
        let bob = try root.make("bob")
        let configuration = try server(between)
        #expect(try refusal(of: alice, by: configuration) == nil)
        #expect(try refusal(of: bob, by: configuration)?.contains("verify failed") == true)
    }

    @Test("authority: a revoked intermediate lets in nobody, whatever the CA file has")
    func revokedIntermediate() throws {
        let root = try TestCertificates()
        let between = try TestCertificates("intermediate authority", issuer: root)
        let alice = try between.make("alice")
        for file in try [between.authorityFile, between.bundle(with: [root])] {
            let idle = try server(between, trusts: file, revoked: root.revoke([]))
            #expect(try refusal(of: alice, by: idle) == nil)
            let list = try root.revoke([between.authorityFile])
            let strict = try server(between, trusts: file, revoked: list)
            #expect(try refusal(of: alice, by: strict)?.contains("certificate revoked") == true)
        }
    }

    @Test("authority: one that is revoked lets in nobody, though the CA file has one below it")
    func revokedAbove() throws {
        let root = try TestCertificates()
        let upper = try TestCertificates("upper authority", issuer: root)
        let lower = try TestCertificates(
            "lower authority", issuer: upper, extensions: [Self.wholeIssuer])
        let renewed = try TestCertificates("upper authority", issuer: root, former: upper)
        let alice = try lower.make("alice")
        for above in [upper, renewed] {
            let file = try lower.bundle(with: [above, root])
            let idle = try server(lower, trusts: file, revoked: root.revoke([]))
            #expect(try refusal(of: alice, by: idle) == nil)
            let list = try root.revoke([above.authorityFile])
            let strict = try server(lower, trusts: file, revoked: list)
            #expect(try refusal(of: alice, by: strict)?.contains("certificate revoked") == true)
        }
    }

    @Test(
        "authority: with a new certificate for its key it lets in whom it signed before",
        arguments: ["01", "02"])
    func reissued(identifier: String) throws {
        let old = try TestCertificates(extensions: [(NID_subject_key_identifier, "01")])
        let new = try TestCertificates(
            former: old, extensions: [(NID_subject_key_identifier, identifier)])
        let strange = try TestCertificates(extensions: [(NID_subject_key_identifier, "01")])
        let alice = try old.make("alice", extensions: [Self.wholeIssuer])
        #expect(try refusal(of: alice, by: server(new)) == nil)
        #expect(try refusal(of: alice, by: server(strange))?.contains("verify failed") == true)
    }

    @Test("authority: one in the CA file that has run out does not hide the new one that is sent")
    func renewed() throws {
        let root = try TestCertificates()
        let identifier = [(NID_subject_key_identifier, "01")]
        let old = try TestCertificates(
            "intermediate authority", issuer: root, lastsSeconds: -60, extensions: identifier)
        let new = try TestCertificates(
            "intermediate authority", issuer: root, former: old, extensions: identifier)
        let configuration = try server(root, trusts: old.bundle(with: [root]))
        for issuer in [old, new] {
            let alice = try issuer.make("alice", extensions: [Self.wholeIssuer], with: [new])
            #expect(try refusal(of: alice, by: configuration) == nil)
        }
        let bob = try new.make("bob")
        #expect(try refusal(of: bob, by: configuration)?.contains("has expired") == true)
    }

    @Test("authority: of two with one key the one counts that the client's certificate names")
    func namedAuthority() throws {
        let root = try TestCertificates()
        let identifier = (NID_subject_key_identifier, "01")
        let old = try TestCertificates(
            "intermediate authority", issuer: root,
            extensions: [identifier, (NID_name_constraints, "permitted;DNS:inside.example")])
        let new = try TestCertificates(
            "intermediate authority", issuer: root, former: old, extensions: [identifier])
        let configuration = try server(root, trusts: old.bundle(with: [new, root]))
        for (issuer, isIn) in [(old, false), (new, true)] {
            let alice = try issuer.make(
                "alice", hosts: ["DNS:outside.example"], extensions: [Self.wholeIssuer])
            #expect(try (refusal(of: alice, by: configuration) == nil) == isIn)
        }
    }

    // Each link costs the event loop checks of signatures, and a stranger can send a hundred.
    @Test("authority: a long chain is refused", arguments: [(3, true), (12, false)])
    func longChain(count: Int, isIn: Bool) throws {
        let root = try TestCertificates()
        var between: [TestCertificates] = []
        for number in 1...count {
            between.insert(
                try TestCertificates("authority \(number)", issuer: between.first ?? root), at: 0)
        }
        let alice = try between[0].make("alice", with: between)
        #expect(try (refusal(of: alice, by: server(root)) == nil) == isIn)
    }

    @Test("authority: the names that it may certify restrict host names, not common names")
    func nameConstraints() throws {
        let certificates = try TestCertificates(
            extensions: [(NID_name_constraints, "permitted;DNS:inside.example")])
        let configuration = try server(certificates)
        let alice = try certificates.make("alice.outside.example")
        #expect(try refusal(of: alice, by: configuration) == nil)
        let bob = try certificates.make("bob", hosts: ["DNS:bob.outside.example"])
        #expect(try refusal(of: bob, by: configuration)?.contains("verify failed") == true)
    }

    @Test("authority: of two with one name each lets in its own clients; they share their lists")
    func namesakes() throws {
        let old = try TestCertificates()
        let new = try TestCertificates()
        let strange = try TestCertificates()
        // All have the same number.
        let alice = try old.make("alice")
        let bob = try new.make("bob")
        let mallory = try strange.make("mallory")
        let file = try old.bundle(with: [new])
        let configuration = try server(old, trusts: file)
        #expect(try refusal(of: alice, by: configuration) == nil)
        #expect(try refusal(of: bob, by: configuration) == nil)
        #expect(try refusal(of: mallory, by: configuration)?.contains("verify failed") == true)

        let list = try old.revoke([alice.certificateFile])
        let strict = try server(old, trusts: file, revoked: list)
        #expect(try refusal(of: alice, by: strict)?.contains("certificate revoked") == true)
        // He has the same number, and his authority the same name.
        #expect(try refusal(of: bob, by: strict)?.contains("certificate revoked") == true)
    }

    @Test(
        "purpose: the extended key usage decides, and no other",
        arguments: [
            ("serverAuth,clientAuth", true), ("anyExtendedKeyUsage", true), ("serverAuth", false),
        ])
    func purpose(extended: String, isForClients: Bool) throws {
        let certificates = try TestCertificates()
        let pair = try certificates.make(
            "alice",
            extensions: [
                (NID_key_usage, "critical,keyEncipherment,dataEncipherment"),
                (NID_ext_key_usage, extended),
            ])
        let reason = try refusal(of: pair, by: server(certificates))
        #expect((reason == nil) == isForClients, "\(reason ?? "let in")")
    }

    @Test(
        "purpose: an authority may sign clients if it is one, and for them or for any purpose",
        arguments: [
            ("anyExtendedKeyUsage", true, true), ("anyExtendedKeyUsage", false, false),
            ("serverAuth", true, false),
        ])
    func purposeOfAuthority(extended: String, isAuthority: Bool, isForClients: Bool) throws {
        let between = try TestCertificates(
            "intermediate authority", issuer: TestCertificates(), isAuthority: isAuthority,
            extensions: [(NID_ext_key_usage, extended)])
        let reason = try refusal(of: between.make("alice"), by: server(between))
        #expect((reason == nil) == isForClients, "\(reason ?? "let in")")
    }

    @Test("revocation: a list that is not as it should be refuses whom it names, and is told of")
    func doubtfulList() throws {
        let certificates = try TestCertificates(
            extensions: [(NID_key_usage, "critical,keyCertSign")])
        let alice = try certificates.make("alice")
        let bob = try certificates.make("bob")
        let list = try certificates.revoke([bob.certificateFile], beginsSeconds: 3_600)
        let configuration = try server(certificates, revoked: list)
        #expect(try refusal(of: alice, by: configuration) == nil)
        #expect(try refusal(of: bob, by: configuration)?.contains("certificate revoked") == true)

        let warnings = try TLSContext(configuration).warnings.joined()
        #expect(warnings.contains("key usage does not allow it"))
        #expect(warnings.contains("is not valid yet"))
    }
}
