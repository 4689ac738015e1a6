// CertificateExpiry.swift: warnings that a member's own certificate has expired or will expire soon.
// Belongs here: the threshold and the message. Never here: when to check (the server at startup; TLSContextSource daily
// and after a reload). As in etcd, an expired certificate is still used; only the remote side rejects it.

import COpenSSL

/// Produces warnings about certificates that have expired or will expire soon.
public enum CertificateExpiry {
    /// Warn two weeks before expiry, but no earlier than the last quarter of a short-lived certificate's lifetime.
    private static let noticeSeconds = 14 * 86_400

    /// The warning for the first certificate in a PEM file; nil if it is not near expiry or cannot be read.
    public static func warning(file: String) -> String? {
        guard let certificate = first(in: file) else { return nil }
        defer { X509_free(certificate) }
        return warning(of: certificate, from: file)
    }

    /// The warning for a certificate loaded from `file`, which may have changed since; nil if it is not near expiry.
    static func warning(of certificate: OpaquePointer, from file: String) -> String? {
        let start = X509_get0_notBefore(certificate)
        let end = X509_get0_notAfter(certificate)
        guard let left = seconds({ ASN1_TIME_diff($0, $1, nil, end) }),
            let lifetime = seconds({ ASN1_TIME_diff($0, $1, start, end) })
        else { return nil }
        let isExpired = left <= 0
        guard isExpired || left < min(noticeSeconds, lifetime / 4) else { return nil }
        let subject = OpenSSLText.of {
            X509_NAME_print_ex(
                $0, X509_get_subject_name(certificate), 0, OpenSSLConstants.nameOnOneLine)
        }
        let date = OpenSSLText.of { ASN1_TIME_print_ex($0, end, UInt(ASN1_DTFLGS_ISO8601)) }
        return
            "the certificate from \(file) (\(subject.isEmpty ? "no subject" : subject.prefix(500))) "
            + (isExpired ? "expired on \(date): others reject it" : "expires on \(date)")
            + ". Put a new one and its key into the same files: no restart is needed"
    }

    /// The first certificate in a PEM file, for the caller to free; nil if there is none that can be read.
    static func first(in file: String) -> OpaquePointer? {
        defer { ERR_clear_error() }
        guard let bio = BIO_new_file(file, "r") else { return nil }
        defer { BIO_free(bio) }
        return PEM_read_bio_X509(bio, nil, nil, nil)
    }

    /// Converts the days and seconds of `ASN1_TIME_diff`, which have the same sign, to seconds; nil if it fails.
    private static func seconds(
        _ difference: (UnsafeMutablePointer<Int32>, UnsafeMutablePointer<Int32>) -> Int32
    ) -> Int? {
        var days: Int32 = 0
        var seconds: Int32 = 0
        guard difference(&days, &seconds) == 1 else { return nil }
        return Int(days) * 86_400 + Int(seconds)
    }
}
