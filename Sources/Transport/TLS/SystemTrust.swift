// SystemTrust.swift: the CA certificates of the operating system.
// Belongs here: where they are found. Never here: how chains are verified (ChainRules.swift).
// OpenSSL reaches Debian's bundle only through links in /usr/lib/ssl, which a minimal image does not have.

import COpenSSL
import Glibc

enum SystemTrust {
    private static let bundle = "/etc/ssl/certs/ca-certificates.crt"

    /// The files and directories that `load` may use.
    static var paths: [String] {
        let file = getenv(X509_get_default_cert_file_env()).map { [String(cString: $0)] }
        let files = file ?? [String(cString: X509_get_default_cert_file()), bundle]
        let list = getenv(X509_get_default_cert_dir_env()).map { String(cString: $0) }
        let directories = list ?? String(cString: X509_get_default_cert_dir())
        return files + directories.split(separator: ":").map { String($0) }
    }

    /// Makes a context trust the system's CAs, or those in `SSL_CERT_FILE` and `SSL_CERT_DIR`.
    static func load(into context: OpaquePointer) throws(TransportError) {
        guard SSL_CTX_set_default_verify_paths(context) == 1 else {
            throw .tlsSetting(
                "no trusted CA file is set and the system's cannot be used: "
                    + OpenSSLErrors.take())
        }
        guard getenv(X509_get_default_cert_file_env()) == nil,
            access(X509_get_default_cert_file(), R_OK) != 0
        else { return }
        // Without a usable bundle the directory of hashed names may still have the CA; if not, verification fails.
        if SSL_CTX_load_verify_file(context, bundle) != 1 { ERR_clear_error() }
    }
}
