// Primitives.swift: the cryptographic primitives of the age format, from OpenSSL.
// Belongs here: thin wrappers. Never here: how they are combined (AgeHeader.swift, AgeStream.swift).
// Source: openssl.org, EVP_EncryptInit(3), EVP_PKEY_derive(3), HMAC(3); RFC 5869 for HKDF.

internal import COpenSSL

enum Primitives {
    /// Swift's default generator reads the system's cryptographic source.
    static func random(_ count: Int) -> [UInt8] { (0..<count).map { _ in .random(in: 0...255) } }

    static func hmac(key: [UInt8], _ message: [UInt8]) -> [UInt8] {
        var digest = [UInt8](repeating: 0, count: 32)
        let result = HMAC(EVP_sha256(), key, Int32(key.count), message, message.count, &digest, nil)
        precondition(result != nil, "OpenSSL has no HMAC-SHA-256")
        return digest
    }

    /// HKDF-SHA-256 with 32 bytes of output, which is one block.
    static func hkdf(
        _ secret: [UInt8], salt: [UInt8] = [UInt8](repeating: 0, count: 32), _ info: String
    )
        -> [UInt8]
    {
        hmac(key: hmac(key: salt, secret), Array(info.utf8) + [1])
    }

    /// Compares in constant time.
    static func areEqual(_ one: [UInt8], _ other: [UInt8]) -> Bool {
        one.count == other.count && CRYPTO_memcmp(one, other, one.count) == 0
    }

    /// Multiplies a point, or else the base point; nil if the result is zero, or OpenSSL lacks X25519.
    static func x25519(_ scalar: [UInt8], _ point: [UInt8]? = nil) -> [UInt8]? {
        let own = EVP_PKEY_new_raw_private_key(NID_X25519, nil, scalar, scalar.count)
        defer { EVP_PKEY_free(own) }
        defer { ERR_clear_error() }
        var result = [UInt8](repeating: 0, count: 32)
        var count = 32
        guard own != nil else { return nil }
        guard let point else {
            return EVP_PKEY_get_raw_public_key(own, &result, &count) == 1 ? result : nil
        }
        let peer = EVP_PKEY_new_raw_public_key(NID_X25519, nil, point, point.count)
        let context = EVP_PKEY_CTX_new(own, nil)
        defer { EVP_PKEY_free(peer) }
        defer { EVP_PKEY_CTX_free(context) }
        guard peer != nil, EVP_PKEY_derive_init(context) == 1,
            EVP_PKEY_derive_set_peer(context, peer) == 1,
            EVP_PKEY_derive(context, &result, &count) == 1, result.contains(where: { $0 != 0 })
        else { return nil }
        return result
    }
}

/// ChaCha20-Poly1305 with one key; confined to one thread.
final class ChaChaPoly {
    static let tagBytes = 16
    static let zeroNonce = [UInt8](repeating: 0, count: 12)

    private let context = EVP_CIPHER_CTX_new()

    init(key: [UInt8]) {
        let code = EVP_CipherInit_ex(context, EVP_chacha20_poly1305(), nil, key, nil, 1)
        precondition(code == 1, "OpenSSL has no ChaCha20-Poly1305")
    }

    deinit { EVP_CIPHER_CTX_free(context) }

    /// Appends the ciphertext and its tag.
    func seal(_ plain: ArraySlice<UInt8>, nonce: [UInt8] = zeroNonce, into output: inout [UInt8]) {
        var tag = [UInt8](repeating: 0, count: Self.tagBytes)
        let isDone =
            EVP_CipherInit_ex(context, nil, nil, nil, nonce, 1) == 1 && run(plain, into: &output)
            && EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_GET_TAG, Int32(tag.count), &tag) == 1
        precondition(isDone, "ChaCha20-Poly1305 failed")
        output += tag
    }

    /// Appends the plaintext; returns false if it is not authentic, in which case `output` must be discarded.
    func open(_ sealed: ArraySlice<UInt8>, nonce: [UInt8] = zeroNonce, into output: inout [UInt8])
        -> Bool
    {
        var tag = Array(sealed.suffix(Self.tagBytes))
        return tag.count == Self.tagBytes
            && EVP_CipherInit_ex(context, nil, nil, nil, nonce, 0) == 1
            && EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_SET_TAG, Int32(tag.count), &tag) == 1
            && run(sealed.dropLast(Self.tagBytes), into: &output)
    }

    private func run(_ input: ArraySlice<UInt8>, into output: inout [UInt8]) -> Bool {
        let start = output.count
        output += input
        var count: Int32 = 0
        var rest: UInt8 = 0
        let isUpdated =
            input.isEmpty
            || output.withUnsafeMutableBufferPointer { buffer in
                let bytes = buffer.baseAddress?.advanced(by: start)
                return EVP_CipherUpdate(context, bytes, &count, bytes, Int32(input.count)) == 1
            }
        return isUpdated && EVP_CipherFinal_ex(context, &rest, &count) == 1
    }
}
