// CertificateExpiry.swift: what an operator should know of a member's own certificate that runs out.
// Belongs here: when it is told, and the words. Never here: who asks (the server at its start, TLSContextSource when
// files have changed, and each day). Such a certificate is used all the same, as in etcd: it is others who refuse it.

import COpenSSL

/// Tells of certificates that others refuse, or soon will.
public enum CertificateExpiry {
    /// Two weeks.
    ///
    /// Less where a quarter of a certificate's whole time is less: those of a day are renewed each day.
    private static let noticeSeconds = 14 * 86_400

    /// What to tell of the first certificate in a PEM file; nil if it lasts, or if there is none that can be read.
    public static func warning(file: String) -> String? {
        guard let certificate = first(in: file) else { return nil }
        defer { X509_free(certificate) }
        return warning(of: certificate, from: file)
    }

    /// What to tell of a certificate that came from a file, where there may be another by now; nil if it lasts.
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

    /// A difference that OpenSSL gives in days and seconds, both negative if it is; nil if it can't tell.
    private static func seconds(
        _ difference: (UnsafeMutablePointer<Int32>, UnsafeMutablePointer<Int32>) -> Int32
    ) -> Int? {
        var days: Int32 = 0
        var seconds: Int32 = 0
        guard difference(&days, &seconds) == 1 else { return nil }
        return Int(days) * 86_400 + Int(seconds)
    }
}
