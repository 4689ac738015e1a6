// PEMFault.swift: actionable messages for a certificate, key or revocation list that cannot be loaded.
// Belongs here: inspecting the file after OpenSSL has failed. Never here: loading (TLSContext.swift).
// OpenSSL reports only "unsupported" or "no start line", whether a file is empty, of the wrong kind, or encrypted.

import COpenSSL
import Glibc

enum PEMFault {
    /// The expected content of a file; the raw value is its PEM label.
    enum Content: String {
        case certificate = "CERTIFICATE"
        case privateKey = "PRIVATE KEY"
        case revocationList = "X509 CRL"

        fileprivate var name: String {
            switch self {
            case .certificate: "certificate"
            case .privateKey: "private key"
            case .revocationList: "revocation list"
            }
        }
    }

    /// How much of a file is inspected: more than any certificate chain or CA bundle needs.
    private static let bytesMax = 1 << 20

    /// Explains why a file failed to load, from its contents if possible, otherwise from this thread's OpenSSL errors.
    static func reason(of path: String, wanted: Content) -> String {
        let errors = OpenSSLErrors.take()
        var info = stat()
        if stat(path, &info) == 0, info.st_mode & S_IFMT == S_IFDIR { return "it is a directory" }
        guard let bytes = leadingBytes(of: path) else { return errors }
        if bytes.isEmpty { return "it is empty" }
        let text = String(decoding: bytes, as: UTF8.self)
        let headers = text.split(whereSeparator: \.isNewline).filter { $0.hasPrefix("-----BEGIN ") }
            .map { String($0.dropFirst("-----BEGIN ".count).prefix { $0 != "-" }) }
        guard !headers.isEmpty else {
            let isDER = bytes[0] == 0x30 && wanted != .revocationList
            return isDER
                ? "it is in DER form: PEM is needed"
                : "there is no \(wanted.name) in PEM form in it"
        }
        guard headers.contains(where: { $0.contains(wanted.rawValue) }) else {
            return "there is no \(wanted.name) in it, but: \(headers[0].lowercased())"
        }
        if wanted == .privateKey, text.contains("ENCRYPTED") {
            return "the private key has a password: store it without one"
        }
        return errors
    }

    private static func leadingBytes(of path: String) -> [UInt8]? {
        defer { ERR_clear_error() }
        guard let file = BIO_new_file(path, "r") else { return nil }
        defer { BIO_free(file) }
        var bytes = [UInt8](repeating: 0, count: bytesMax)
        let count = BIO_read(file, &bytes, Int32(bytes.count))
        return Array(bytes.prefix(Int(max(count, 0))))
    }
}
