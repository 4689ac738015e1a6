// MD5.swift: the checksum for HTTP's `Content-MD5` header.
// Belongs here: a wrapper around OpenSSL's digest. Never here: any use for security.
// Source: RFC 1864. Buckets with object lock require the header.

internal import COpenSSL

/// MD5, used only to detect corruption in transit.
package enum MD5 {
    /// Returns the digest; nil if OpenSSL does not provide MD5, as in FIPS 140 mode.
    package static func of(_ bytes: [UInt8]) -> [UInt8]? {
        var digest = [UInt8](repeating: 0, count: 16)
        let code = EVP_Digest(bytes, bytes.count, &digest, nil, EVP_md5(), nil)
        return code == 1 ? digest : nil
    }
}
