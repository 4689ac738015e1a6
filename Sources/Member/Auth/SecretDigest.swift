// SecretDigest.swift: HMAC-SHA-256, implemented with OpenSSL.
// Belongs here: digests of short messages. Never here: what is digested.
// Source: RFC 2104.

internal import COpenSSL

/// Cryptographic digests of short secrets.
package enum SecretDigest {
    package static let byteCount = 32

    package static func of(_ message: [UInt8], key: [UInt8]) -> [UInt8] {
        var digest = [UInt8](repeating: 0, count: byteCount)
        let result = HMAC(
            EVP_sha256(), key, Int32(key.count), message, message.count, &digest, nil)
        precondition(result != nil, "OpenSSL has no HMAC")
        return digest
    }
}
