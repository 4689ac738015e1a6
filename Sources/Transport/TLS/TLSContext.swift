// TLSContext.swift: builds an SSL_CTX from a configuration, with a specific error for each problem.
// Belongs here: certificates, versions, ciphers, ALPN, names. Never here: connections (TLSHandler.swift), reloading
// (TLSContextSource.swift). Source: etcd security flags; RFC 7301 for ALPN; RFC 6125 for names.

import COpenSSL

/// The kind of connection that a context is for.
enum TLSPurpose {
    /// Inbound client connections.
    case clients
    /// Inbound peer connections.
    case peerAccepting
    /// Inbound peer connections, and clients that present a member's certificate on the peer port.
    case peerAcceptingClients
    /// Inbound peer connections, and hosts without a certificate that present a token.
    case peerAcceptingJoins
    /// Outbound peer connections.
    case peerDialing
}

// @unchecked Sendable: never changed after `init`; OpenSSL guards its reference count itself.
final class TLSContext: @unchecked Sendable {
    let pointer: OpaquePointer
    /// Problems in the files that do not prevent their use.
    private(set) var warnings: [String] = []
    /// The error that made this context keep the previous context's certificate and key; nil if the files loaded.
    private(set) var keyPairError: TransportError?
    /// The `keyDigest` of each certificate in the file of trusted CAs.
    private(set) var authorities = Set<String>()
    /// Those of them that are only in the file of guests' CAs.
    private var guests = Set<String>()

    /// Reads all files.
    ///
    /// - Parameter previous: the context whose certificate and key are reused if the new ones fail to load, so that
    ///   changed CAs and revocation lists still take effect. With nil, that failure is thrown.
    init(
        _ configuration: TLSConfiguration, purpose: TLSPurpose = .clients,
        previous: TLSContext? = nil
    ) throws(TransportError) {
        ERR_clear_error()
        let method = purpose == .peerDialing ? TLS_client_method() : TLS_server_method()
        guard let pointer = SSL_CTX_new(method) else {
            throw .tlsSetting("OpenSSL cannot make a context: \(OpenSSLErrors.take())")
        }
        self.pointer = pointer
        setModes()
        ChainRules.apply(to: pointer)
        try setVersions(configuration)
        do throws(TransportError) {
            try loadCertificate(configuration)
        } catch {
            guard let previous, reuseKeyPair(of: previous) else { throw error }
            keyPairError = error
        }
        try loadCAs(configuration)
        try loadRevocations(configuration)
        if purpose == .peerDialing { try verifyServers(configuration) }
        try setCiphers(configuration.cipherSuites)
        setProtocols(purpose)
    }

    /// Reads the files of a client.
    ///
    /// - Parameter name: the ALPN protocol name.
    init(client settings: ClientTLS, speaking name: String = "h2") throws(TransportError) {
        ERR_clear_error()
        guard let context = SSL_CTX_new(TLS_client_method()) else {
            throw .tlsSetting("OpenSSL cannot make a context: \(OpenSSLErrors.take())")
        }
        pointer = context
        SSL_CTX_ctrl(context, SSL_CTRL_SET_MIN_PROTO_VERSION, Int(TLS1_2_VERSION), nil)
        SSL_CTX_set_options(context, OpenSSLConstants.ignoreUnexpectedEOF)
        let protocols = [UInt8(name.utf8.count)] + Array(name.utf8)
        SSL_CTX_set_alpn_protos(context, protocols, UInt32(protocols.count))
        if !settings.certificateFile.isEmpty {
            guard SSL_CTX_use_certificate_chain_file(context, settings.certificateFile) == 1 else {
                throw .tlsFile(path: settings.certificateFile, reason: OpenSSLErrors.take())
            }
            guard SSL_CTX_use_PrivateKey_file(context, settings.keyFile, SSL_FILETYPE_PEM) == 1
            else { throw .tlsFile(path: settings.keyFile, reason: OpenSSLErrors.take()) }
        }
        guard !settings.skipsVerification else { return }
        if settings.trustedCAFile.isEmpty {
            try SystemTrust.load(into: context)
        } else if SSL_CTX_load_verify_file(context, settings.trustedCAFile) != 1 {
            throw .tlsFile(path: settings.trustedCAFile, reason: OpenSSLErrors.take())
        }
        ChainRules.apply(to: context)
        SSL_CTX_set_verify(context, SSL_VERIFY_PEER, ChainRules.serverVerifyCallback)
    }

    deinit {
        SSL_CTX_free(pointer)
    }

    /// The certificate presented to the remote side; the context owns it.
    var certificate: OpaquePointer? { SSL_CTX_get0_certificate(pointer) }

    private func setModes() {
        SSL_CTX_set_options(
            pointer,
            OpenSSLConstants.noTicket | OpenSSLConstants.noCompression
                | OpenSSLConstants.serverPreference | OpenSSLConstants.noRenegotiation
                | OpenSSLConstants.ignoreUnexpectedEOF)
        let modes = SSL_MODE_RELEASE_BUFFERS | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER
        SSL_CTX_ctrl(pointer, SSL_CTRL_MODE, Int(modes), nil)
        // No resumption: a certificate is checked at every handshake, and servers hold no sessions.
        SSL_CTX_ctrl(pointer, SSL_CTRL_SET_SESS_CACHE_MODE, Int(SSL_SESS_CACHE_OFF), nil)
        SSL_CTX_set_num_tickets(pointer, 0)
        SSL_CTX_ctrl(pointer, SSL_CTRL_SET_READ_AHEAD, 1, nil)
        // An encrypted key is an error, never a prompt.
        SSL_CTX_set_default_passwd_cb(pointer) { _, _, _, _ in 0 }
    }

    private func setVersions(_ configuration: TLSConfiguration) throws(TransportError) {
        let minimum = configuration.minimumVersion
        let maximum = configuration.maximumVersion
        if let maximum, maximum < minimum {
            throw .tlsSetting("the maximum TLS version is lower than the minimum")
        }
        SSL_CTX_ctrl(pointer, SSL_CTRL_SET_MIN_PROTO_VERSION, minimum.rawValue, nil)
        SSL_CTX_ctrl(pointer, SSL_CTRL_SET_MAX_PROTO_VERSION, maximum?.rawValue ?? 0, nil)
    }

    private func loadCertificate(_ configuration: TLSConfiguration) throws(TransportError) {
        let certificateFile = configuration.certificateFile
        let keyFile = configuration.keyFile
        try Self.requireReadable(certificateFile)
        try Self.requireReadable(keyFile)
        guard SSL_CTX_use_certificate_chain_file(pointer, certificateFile) == 1 else {
            throw .tlsFile(
                path: certificateFile,
                reason: PEMFault.reason(of: certificateFile, wanted: .certificate))
        }
        guard SSL_CTX_use_PrivateKey_file(pointer, keyFile, SSL_FILETYPE_PEM) == 1 else {
            let isMismatch = ERR_GET_REASON(ERR_peek_last_error()) == X509_R_KEY_VALUES_MISMATCH
            let reason = PEMFault.reason(of: keyFile, wanted: .privateKey)
            if isMismatch {
                throw .keyMismatch(certificateFile: certificateFile, keyFile: keyFile)
            }
            throw .tlsFile(path: keyFile, reason: reason)
        }
        guard SSL_CTX_check_private_key(pointer) == 1 else {
            ERR_clear_error()
            throw .keyMismatch(certificateFile: certificateFile, keyFile: keyFile)
        }
    }

    /// Copies the certificate, chain and key from `previous`; returns whether that succeeded.
    private func reuseKeyPair(of previous: TLSContext) -> Bool {
        var chain: OpaquePointer?
        SSL_CTX_ctrl(previous.pointer, SSL_CTRL_GET_CHAIN_CERTS, 0, &chain)
        let key = SSL_CTX_get0_privatekey(previous.pointer)
        return SSL_CTX_use_cert_and_key(pointer, previous.certificate, key, chain, 1) == 1
    }

    private func loadCAs(_ configuration: TLSConfiguration) throws(TransportError) {
        guard let file = configuration.trustedCAFile else {
            // Without a CA file, client certificates are verified against the system's CAs, as in Go and etcd.
            if configuration.requireClientCertificate {
                try SystemTrust.load(into: pointer)
                requireCertificate()
            }
            return
        }
        try Self.requireReadable(file)
        guard SSL_CTX_load_verify_file(pointer, file) == 1,
            let names = SSL_load_client_CA_file(file)
        else {
            throw .tlsFile(path: file, reason: PEMFault.reason(of: file, wanted: .certificate))
        }
        SSL_CTX_set_client_CA_list(pointer, names)
        authorities = Set(try Certificate.all(in: file).map(\.keyDigest))
        for guest in configuration.guestCAFile.map(readableCertificates) ?? []
        where authorities.insert(guest.keyDigest).inserted {
            guests.insert(guest.keyDigest)
            X509_STORE_add_cert(SSL_CTX_get_cert_store(pointer), guest.handle)
            SSL_CTX_add_client_CA(pointer, guest.handle)
        }
        if configuration.requireClientCertificate { requireCertificate() }
    }

    /// Whether a guest's CA has signed the remote side's certificate.
    func isGuest(_ ssl: OpaquePointer) -> Bool {
        !guests.isEmpty && guests.contains(Certificate(anchorOf: ssl)?.keyDigest ?? "")
    }

    private func requireCertificate() {
        SSL_CTX_set_verify(
            pointer, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT,
            ChainRules.clientVerifyCallback)
    }

    private func loadRevocations(_ configuration: TLSConfiguration) throws(TransportError) {
        guard let file = configuration.revocationFile else { return }
        guard let caFile = configuration.trustedCAFile else {
            throw .tlsSetting("revocation lists need a trusted CA file")
        }
        try Self.requireReadable(file)
        guard let store = SSL_CTX_get_cert_store(pointer),
            RevocationLists.load(file, into: store)
        else {
            throw .tlsFile(path: file, reason: PEMFault.reason(of: file, wanted: .revocationList))
        }
        warnings = RevocationLists.warnings(in: store, file: file, caFile: caFile)
    }

    private func setCiphers(_ names: [String]) throws(TransportError) {
        // As in etcd, TLS 1.3 suites are not configurable: all of OpenSSL's stay enabled.
        let older = names.filter { !$0.hasPrefix("TLS_AES_") && !$0.hasPrefix("TLS_CHACHA20_") }
        guard !older.isEmpty else { return }
        var list: [String] = []
        for name in older {
            guard let known = Self.opensslName(of: name) else {
                throw .tlsSetting("unknown TLS cipher suite \(name)")
            }
            list.append(known)
        }
        guard SSL_CTX_set_cipher_list(pointer, list.joined(separator: ":")) == 1 else {
            throw .tlsSetting("no usable TLS cipher suite: \(OpenSSLErrors.take())")
        }
    }

    /// Maps an OpenSSL or IANA suite name to OpenSSL's name; Go's names may omit the final `_SHA256`.
    private static func opensslName(of name: String) -> String? {
        for standard in [name, name + "_SHA256"] {
            let found = String(cString: OPENSSL_cipher_name(standard))
            if found != "(NONE)" { return found }
        }
        guard let probe = SSL_CTX_new(TLS_server_method()) else { return nil }
        defer { SSL_CTX_free(probe) }
        defer { ERR_clear_error() }
        let isName = !name.contains { ":+-!@ ,".contains($0) && $0 != "-" }
        return isName && SSL_CTX_set_cipher_list(probe, name) == 1 ? name : nil
    }

    /// Enables verification of servers, against the system's CAs if no CA file is set.
    private func verifyServers(_ configuration: TLSConfiguration) throws(TransportError) {
        guard configuration.verifiesServer else { return }
        if configuration.trustedCAFile == nil { try SystemTrust.load(into: pointer) }
        SSL_CTX_set_verify(pointer, SSL_VERIFY_PEER, ChainRules.serverVerifyCallback)
    }

    /// Makes the handshake fail unless a subject alternative name of the server's certificate matches `host`, as in Go.
    static func expect(_ host: String, of ssl: OpaquePointer) -> Bool {
        let parameters = SSL_get0_param(ssl)
        if X509_VERIFY_PARAM_set1_ip_asc(parameters, host) == 1 { return true }
        ERR_clear_error()
        // OpenSSL accepts only an equal name, and leaves the rest to `ChainRules.serverVerifyCallback`.
        SSL_set_hostflags(ssl, OpenSSLConstants.noWildcards | OpenSSLConstants.neverCheckSubject)
        // With a leading dot, OpenSSL would accept every subdomain.
        guard !host.hasPrefix("."), SSL_add1_host(ssl, host) == 1 else { return false }
        var name = Array(String(host.dropLast(host.hasSuffix(".") ? 1 : 0)).utf8CString)
        return SSL_ctrl(
            ssl, SSL_CTRL_SET_TLSEXT_HOSTNAME, Int(TLSEXT_NAMETYPE_host_name), &name) == 1
    }

    private func setProtocols(_ purpose: TLSPurpose) {
        switch purpose {
        case .clients:
            SSL_CTX_set_alpn_select_cb(
                pointer,
                { _, chosen, chosenCount, offered, offeredCount, _ in
                    TLSContext.selectProtocol(
                        ["h2", "http/1.1"], chosen, chosenCount, offered, offeredCount)
                }, nil)
        case .peerAccepting:
            SSL_CTX_set_alpn_select_cb(
                pointer,
                { _, chosen, chosenCount, offered, offeredCount, _ in
                    TLSContext.selectProtocol(
                        [PeerWire.applicationProtocol], chosen, chosenCount, offered, offeredCount)
                }, nil)
        case .peerAcceptingClients:
            SSL_CTX_set_alpn_select_cb(
                pointer,
                { _, chosen, chosenCount, offered, offeredCount, _ in
                    TLSContext.selectProtocol(
                        [PeerWire.applicationProtocol, "h2"], chosen, chosenCount, offered,
                        offeredCount)
                }, nil)
        case .peerAcceptingJoins:
            SSL_CTX_set_alpn_select_cb(
                pointer,
                { ssl, chosen, chosenCount, offered, offeredCount, _ in
                    let peer = TLSContext.selectProtocol(
                        [PeerWire.applicationProtocol], chosen, chosenCount, offered, offeredCount)
                    guard peer != SSL_TLSEXT_ERR_OK else { return peer }
                    // The handshake now either fails, or ends with a protocol that only `JoinExchange` serves.
                    SSL_set_verify(ssl, SSL_VERIFY_NONE, nil)
                    return TLSContext.selectProtocol(
                        [JoinWire.applicationProtocol], chosen, chosenCount, offered, offeredCount)
                }, nil)
        case .peerDialing:
            let name = PeerWire.applicationProtocol
            let list = [UInt8(name.utf8CodeUnitCount)] + Array("\(name)".utf8)
            SSL_CTX_set_alpn_protos(pointer, list, UInt32(list.count))
        }
    }

    private static func requireReadable(_ path: String) throws(TransportError) {
        ERR_clear_error()
        guard let file = BIO_new_file(path, "r") else {
            throw .tlsFile(path: path, reason: OpenSSLErrors.take())
        }
        BIO_free(file)
    }

    /// Selects the first ALPN protocol in `wanted` that the client offers; fails the handshake if there is none.
    private static func selectProtocol(
        _ wanted: [StaticString],
        _ chosen: UnsafeMutablePointer<UnsafePointer<UInt8>?>?,
        _ chosenCount: UnsafeMutablePointer<UInt8>?, _ offered: UnsafePointer<UInt8>?,
        _ offeredCount: UInt32
    ) -> Int32 {
        let list = UnsafeRawBufferPointer(start: offered, count: Int(offeredCount))
        for wanted in wanted {
            var offset = 0
            while offset < list.count {
                let start = offset + 1
                let end = start + Int(list[offset])
                guard end <= list.count else { break }
                if UnsafeRawBufferPointer(rebasing: list[start..<end]).equals(wanted) {
                    chosen?.pointee = offered?.advanced(by: start)
                    chosenCount?.pointee = UInt8(end - start)
                    return SSL_TLSEXT_ERR_OK
                }
                offset = end
            }
        }
        return SSL_TLSEXT_ERR_ALERT_FATAL
    }
}

extension TLSConfiguration {
    /// Validates the configuration by loading all files and settings as a listener would.
    public func check() throws(TransportError) {
        _ = try TLSContext(self)
    }
}
