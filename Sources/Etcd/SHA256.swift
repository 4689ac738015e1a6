// SHA256.swift: the checksum at the end of a snapshot.
// Belongs here: a wrapper around OpenSSL's digest. Never here: the choice of data to hash.
// Source: Rules.md M8; openssl.org, EVP_DigestInit(3).

internal import COpenSSL

/// An incremental SHA-256 hasher, backed by OpenSSL.
package final class SHA256 {
    private let context = EVP_MD_CTX_new()

    package init() {
        let code = EVP_DigestInit_ex(context, EVP_sha256(), nil)
        precondition(code == 1, "SHA-256 is not available")
    }

    deinit {
        EVP_MD_CTX_free(context)
    }

    package func update(_ bytes: [UInt8]) {
        bytes.withUnsafeBytes { update($0) }
    }

    package func update(_ bytes: UnsafeRawBufferPointer) {
        let code = EVP_DigestUpdate(context, bytes.baseAddress, bytes.count)
        precondition(code == 1, "SHA-256 failed")
    }

    package func finish() -> [UInt8] {
        var digest = [UInt8](repeating: 0, count: 32)
        let code = EVP_DigestFinal_ex(context, &digest, nil)
        precondition(code == 1, "SHA-256 failed")
        return digest
    }

    package static func of(_ message: [UInt8]) -> [UInt8] {
        var digest = [UInt8](repeating: 0, count: 32)
        let code = EVP_Digest(message, message.count, &digest, nil, EVP_sha256(), nil)
        precondition(code == 1, "OpenSSL has no SHA-256")
        return digest
    }

    package static func text(_ digest: [UInt8]) -> String {
        digest.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }
}
