// PEMFault.swift: why a certificate, a key or a list can't be read from a file, in words that tell what to do.
// Belongs here: looking at the file once OpenSSL has failed. Never here: loading (TLSContext.swift).
// OpenSSL says "unsupported" or "no start line" of an empty file, one of another kind and one with a password alike.

import COpenSSL

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#endif

enum PEMFault {
    /// What a file should hold, as its PEM headers call it.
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

    /// More than any certificate with its chain, or any list of authorities, takes.
    private static let bytesMax = 1 << 20

    /// Why a file did not give what it should: OpenSSL's errors of this thread, unless the file itself tells more.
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
