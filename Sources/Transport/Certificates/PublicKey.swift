// PublicKey.swift: a public key, its pin, and the signing request that proves possession of its private key.
// Belongs here: deriving them, and signatures. Never here: certificates (CertificateRequest.swift).
// Source: RFC 7469, section 2.4, for pins; RFC 2986 for signing requests.

import COpenSSL

package final class PublicKey {
    let handle: OpaquePointer

    /// Takes a reference of its own.
    init(retaining handle: OpaquePointer) {
        EVP_PKEY_up_ref(handle)
        self.handle = handle
    }

    /// The key of a signing request in DER; nil unless it is on the curve P-256, and has signed the request.
    package convenience init?(signingRequest bytes: [UInt8]) {
        defer { ERR_clear_error() }
        let request = bytes.withUnsafeBufferPointer { buffer in
            var cursor = buffer.baseAddress
            return cursor == nil ? nil : d2i_X509_REQ(nil, &cursor, buffer.count)
        }
        defer { X509_REQ_free(request) }
        guard let request, let key = X509_REQ_get0_pubkey(request), Self.isOnP256(key),
            X509_REQ_verify(request, key) == 1
        else { return nil }
        self.init(retaining: key)
    }

    /// Reads a SubjectPublicKeyInfo; nil unless it is on the curve P-256.
    convenience init?(der bytes: [UInt8]) {
        defer { ERR_clear_error() }
        let key = bytes.withUnsafeBufferPointer { buffer in
            var cursor = buffer.baseAddress
            return cursor == nil ? nil : d2i_PUBKEY(nil, &cursor, buffer.count)
        }
        defer { EVP_PKEY_free(key) }
        guard let key, Self.isOnP256(key) else { return nil }
        self.init(retaining: key)
    }

    /// This is checked before any signature, because the sender could choose a key that takes long to verify.
    private static func isOnP256(_ key: OpaquePointer) -> Bool {
        var curve = [CChar](repeating: 0, count: 64)
        return EVP_PKEY_get_group_name(key, &curve, curve.count, nil) == 1
            && OBJ_txt2nid(curve) == NID_X9_62_prime256v1
    }

    var der: [UInt8] { Self.der { i2d_PUBKEY(handle, $0) } }

    func verifies(_ signature: [UInt8], of message: [UInt8]) -> Bool {
        let context = EVP_MD_CTX_new()
        defer { EVP_MD_CTX_free(context) }
        defer { ERR_clear_error() }
        return context != nil && EVP_DigestVerifyInit(context, nil, EVP_sha256(), nil, handle) == 1
            && EVP_DigestVerify(context, signature, signature.count, message, message.count) == 1
    }

    deinit { EVP_PKEY_free(handle) }

    package var pin: String { Self.pin(of: handle) }

    /// The SHA-256 digest of the key's SubjectPublicKeyInfo, in hexadecimal; empty if there is no key.
    static func pin(of key: OpaquePointer?) -> String {
        let encoded = key == nil ? [] : der { i2d_PUBKEY(key, $0) }
        var digest = [UInt8](repeating: 0, count: 32)
        guard !encoded.isEmpty,
            EVP_Digest(encoded, encoded.count, &digest, nil, EVP_sha256(), nil) == 1
        else { return "" }
        return OpenSSLText.hex(digest)
    }

    /// The output of one of OpenSSL's `i2d` functions; empty on failure.
    fileprivate static func der(
        _ encode: (UnsafeMutablePointer<UnsafeMutablePointer<UInt8>?>) -> Int32
    ) -> [UInt8] {
        var bytes: UnsafeMutablePointer<UInt8>?
        let count = encode(&bytes)
        defer { CRYPTO_free(bytes, #file, #line) }
        return count > 0 ? Array(UnsafeBufferPointer(start: bytes, count: Int(count))) : []
    }
}

extension PrivateKey {
    package var publicKey: PublicKey { PublicKey(retaining: handle) }

    /// In DER; empty on failure.
    func signature(of message: [UInt8]) -> [UInt8] {
        let context = EVP_MD_CTX_new()
        defer { EVP_MD_CTX_free(context) }
        var count = Int(EVP_PKEY_get_size(handle))
        var bytes = [UInt8](repeating: 0, count: count)
        guard context != nil, EVP_DigestSignInit(context, nil, EVP_sha256(), nil, handle) == 1,
            EVP_DigestSign(context, &bytes, &count, message, message.count) == 1
        else { return [] }
        return Array(bytes.prefix(count))
    }

    /// A signing request in DER, without a subject.
    package func signingRequest() throws(TransportError) -> [UInt8] {
        let request = X509_REQ_new()
        defer { X509_REQ_free(request) }
        guard request != nil, X509_REQ_set_pubkey(request, handle) == 1,
            X509_REQ_sign(request, handle, EVP_sha256()) > 0
        else { throw .tlsSetting("cannot sign a request: \(OpenSSLErrors.take())") }
        return PublicKey.der { i2d_X509_REQ(request, $0) }
    }
}
