// PrivateKey.swift: the private key of a certificate that Martlet issues.
// Belongs here: generating, reading and encoding keys. Never here: writing files, file permissions.

import COpenSSL

package final class PrivateKey {
    let handle: OpaquePointer

    /// Generates a key on the curve P-256, which every etcd client supports.
    package init() throws(TransportError) {
        ERR_clear_error()
        let context = EVP_PKEY_CTX_new_from_name(nil, "EC", nil)
        defer { EVP_PKEY_CTX_free(context) }
        var key: OpaquePointer?
        guard context != nil, EVP_PKEY_keygen_init(context) == 1,
            EVP_PKEY_CTX_set_group_name(context, "P-256") == 1,
            EVP_PKEY_generate(context, &key) == 1, let key
        else { throw .tlsSetting("cannot generate a key: \(OpenSSLErrors.take())") }
        handle = key
    }

    /// Reads a PEM file; an encrypted key fails instead of prompting for a password.
    package init(in path: String) throws(TransportError) {
        ERR_clear_error()
        let file = BIO_new_file(path, "r")
        defer { BIO_free(file) }
        guard let file, let key = PEM_read_bio_PrivateKey(file, nil, { _, _, _, _ in 0 }, nil)
        else {
            throw .tlsFile(path: path, reason: PEMFault.reason(of: path, wanted: .privateKey))
        }
        handle = key
    }

    private init(owning handle: OpaquePointer) { self.handle = handle }

    /// All keys in a PEM text.
    package static func all(pem: String) -> [PrivateKey] {
        OpenSSLText.objects(in: pem) { PEM_read_bio_PrivateKey($0, nil, { _, _, _, _ in 0 }, nil) }
            .map(PrivateKey.init(owning:))
    }

    deinit { EVP_PKEY_free(handle) }

    /// The key in PEM form, unencrypted.
    package var pem: String {
        OpenSSLText.of { PEM_write_bio_PrivateKey($0, handle, nil, nil, 0, nil, nil) }
    }
}
