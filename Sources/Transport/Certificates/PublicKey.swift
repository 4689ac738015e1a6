// PublicKey.swift: a public key, its pin, and the signing request that proves possession of its private key.
// Belongs here: deriving and verifying them. Never here: certificates (CertificateRequest.swift).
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
        var curve = [CChar](repeating: 0, count: 64)
        // The curve is checked first, because the sender could choose a key that takes long to verify.
        guard let request, let key = X509_REQ_get0_pubkey(request),
            EVP_PKEY_get_group_name(key, &curve, curve.count, nil) == 1,
            OBJ_txt2nid(curve) == NID_X9_62_prime256v1, X509_REQ_verify(request, key) == 1
        else { return nil }
        self.init(retaining: key)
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
        return digest.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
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
