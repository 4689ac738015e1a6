// Certificate.swift: an X.509 certificate in memory, and its fields.
// Belongs here: reading names and dates. Never here: signing (CertificateRequest.swift), verifying chains (TLS/).

import COpenSSL

/// An X.509 certificate; loading it does not verify it.
package final class Certificate: Sendable {
    // OpenSSL counts references to certificates atomically; nothing here changes one.
    nonisolated(unsafe) let handle: OpaquePointer

    /// Takes ownership of one reference.
    init(owning handle: OpaquePointer) { self.handle = handle }

    convenience init(retaining handle: OpaquePointer) {
        X509_up_ref(handle)
        self.init(owning: handle)
    }

    /// The trusted CA at the end of the remote side's chain.
    convenience init?(anchorOf ssl: OpaquePointer) {
        guard let last = CertificateStore.elements(of: SSL_get0_verified_chain(ssl)).last else {
            return nil
        }
        self.init(retaining: last)
    }

    deinit { X509_free(handle) }

    /// All certificates in a PEM file, at least one.
    package static func all(in path: String) throws(TransportError) -> [Certificate] {
        ERR_clear_error()
        var found: [Certificate] = []
        if let file = BIO_new_file(path, "r") {
            while let next = PEM_read_bio_X509(file, nil, nil, nil) {
                found.append(Certificate(owning: next))
            }
            BIO_free(file)
        }
        guard !found.isEmpty else {
            throw .tlsFile(path: path, reason: PEMFault.reason(of: path, wanted: .certificate))
        }
        ERR_clear_error()
        return found
    }

    /// All certificates in a PEM text.
    package static func all(pem: String) -> [Certificate] {
        OpenSSLText.objects(in: pem) { PEM_read_bio_X509($0, nil, nil, nil) }.map(
            Certificate.init(owning:))
    }

    package static func first(in path: String) throws(TransportError) -> Certificate {
        try all(in: path)[0]
    }

    package var pem: String { OpenSSLText.of { PEM_write_bio_X509($0, handle) } }

    /// The subject's common name; empty if it has none.
    package var commonName: String {
        var bytes = [CChar](repeating: 0, count: 256)
        let count = X509_NAME_get_text_by_NID(
            X509_get_subject_name(handle), NID_commonName, &bytes, Int32(bytes.count))
        return String(
            decoding: bytes.prefix(Int(max(0, count))).map(UInt8.init(bitPattern:)), as: UTF8.self)
    }

    /// The host names and IP addresses among the subject's alternative names.
    package var hosts: [String] {
        let position = X509_get_ext_by_NID(handle, NID_subject_alt_name, -1)
        guard position >= 0, let names = X509_get_ext(handle, position) else { return [] }
        return OpenSSLText.of { X509V3_EXT_print($0, names, 0, 0) }.split(separator: ", ")
            .filter { $0.hasPrefix("DNS:") || $0.hasPrefix("IP Address:") }
            .map { $0.drop { $0 != ":" }.dropFirst().lowercased() }
    }

    /// The text of the comment extension; empty if there is none.
    package var comment: String {
        let position = X509_get_ext_by_NID(handle, NID_netscape_comment, -1)
        guard position >= 0, let comment = X509_get_ext(handle, position) else { return "" }
        return OpenSSLText.of { X509V3_EXT_print($0, comment, 0, 0) }
    }

    var serial: String { OpenSSLText.serial(X509_get0_serialNumber(handle)) }

    /// The start of the validity period, in seconds since 1970.
    package var notBefore: Int64 { Self.seconds(X509_get0_notBefore(handle)) }

    /// The end of the validity period, in seconds since 1970.
    package var notAfter: Int64 { Self.seconds(X509_get0_notAfter(handle)) }

    /// Identifies the public key, which stays the same when a CA is renewed.
    package var keyDigest: String {
        var digest = [UInt8](repeating: 0, count: Int(EVP_MAX_MD_SIZE))
        var count: UInt32 = 0
        X509_pubkey_digest(handle, EVP_sha256(), &digest, &count)
        return String(digest.prefix(8).reduce(UInt64(0)) { $0 << 8 | UInt64($1) }, radix: 16)
    }

    /// See `PublicKey.pin`.
    package var pin: String { PublicKey.pin(of: X509_get0_pubkey(handle)) }

    /// Whether the key usages allow a TLS server to present the certificate.
    package var isForServers: Bool { X509_check_purpose(handle, X509_PURPOSE_SSL_SERVER, 0) == 1 }

    /// Whether the certificate matches this host name or IP address.
    package func isFor(_ host: String) -> Bool { CertificateRules.matches(host, handle) }

    /// Whether the certificate's public key matches `key`.
    package func belongs(to key: PrivateKey) -> Bool {
        defer { ERR_clear_error() }
        return X509_check_private_key(handle, key.handle) == 1
    }

    package func isSigned(by issuer: Certificate) -> Bool {
        defer { ERR_clear_error() }
        return X509_verify(handle, X509_get0_pubkey(issuer.handle)) == 1
    }

    private static func seconds(_ time: UnsafePointer<ASN1_TIME>?) -> Int64 {
        let epoch = ASN1_TIME_set(nil, 0)
        defer { ASN1_TIME_free(epoch) }
        var days: Int32 = 0
        var seconds: Int32 = 0
        guard ASN1_TIME_diff(&days, &seconds, epoch, time) == 1 else { return 0 }
        return Int64(days) * 86_400 + Int64(seconds)
    }
}

enum OpenSSLText {
    static func hex(_ bytes: some Sequence<UInt8>) -> String {
        bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }

    /// The magnitude of a serial number, in hexadecimal.
    static func serial(_ number: UnsafePointer<ASN1_INTEGER>?) -> String {
        hex(
            UnsafeBufferPointer(
                start: ASN1_STRING_get0_data(number), count: Int(ASN1_STRING_length(number))))
    }
    /// Calls `read` on a memory BIO with `text` until it returns nil.
    static func objects(in text: String, _ read: (OpaquePointer) -> OpaquePointer?)
        -> [OpaquePointer]
    {
        defer { ERR_clear_error() }
        return Array(text.utf8).withUnsafeBytes { bytes in
            guard !bytes.isEmpty,
                let memory = BIO_new_mem_buf(bytes.baseAddress, Int32(clamping: bytes.count))
            else { return [] }
            defer { BIO_free(memory) }
            var found: [OpaquePointer] = []
            while let next = read(memory) { found.append(next) }
            return found
        }
    }

    /// Returns the text that `write` prints to a memory BIO; empty on failure.
    static func of(_ write: (OpaquePointer) -> Int32) -> String {
        guard let memory = BIO_new(BIO_s_mem()) else { return "" }
        defer { BIO_free(memory) }
        guard write(memory) >= 0 else { return "" }
        var bytes = [UInt8](repeating: 0, count: BIO_ctrl_pending(memory))
        let count = BIO_read(memory, &bytes, Int32(clamping: bytes.count))
        return String(decoding: bytes.prefix(Int(max(count, 0))), as: UTF8.self)
    }
}

/// The certificates in a file; none if it is missing or corrupt.
package func readableCertificates(in file: String) -> [Certificate] {
    do throws(TransportError) {
        return try Certificate.all(in: file)
    } catch {
        return []
    }
}
