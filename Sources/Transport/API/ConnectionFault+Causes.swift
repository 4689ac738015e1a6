// ConnectionFault+Causes.swift: the kind of fault that an error code of the system, of OpenSSL or of a peer stands for.
// Belongs here: these mappings. Never here: messages (SystemErrorText.swift, OpenSSLConstants.swift).
// Source: connect(2); openssl/sslerr.h and openssl/x509_vfy.h; RFC 8446, section 6.2.

import COpenSSL
import Calls
import Glibc
import NIOCore

extension ConnectionFault {
    init(errno code: Int32) {
        switch code {
        // A Unix socket that nobody listens on may not exist.
        case ECONNREFUSED, ENOENT: self = .refused
        // A blocking connect reports a timeout as EINPROGRESS.
        case ETIMEDOUT, EINPROGRESS, EAGAIN, EHOSTUNREACH, ENETUNREACH, EHOSTDOWN: self = .timedOut
        default: self = .other
        }
    }

    init(socketError error: any Error) {
        self = (error as? IOError).map { ConnectionFault(errno: $0.errnoCode) } ?? .other
    }

    /// The fault of the TLS call that has just failed; this must precede `OpenSSLErrors.take`.
    init(failedTLS ssl: OpaquePointer?) {
        let code = ERR_peek_error()
        let reason = ERR_GET_LIB(code) == ERR_LIB_SSL ? ERR_GET_REASON(code) : 0
        switch reason {
        case SSL_R_CERTIFICATE_VERIFY_FAILED:
            let mismatches = [X509_V_ERR_HOSTNAME_MISMATCH, X509_V_ERR_IP_ADDRESS_MISMATCH]
            let verdict = ssl.map { Int32(clamping: SSL_get_verify_result($0)) } ?? X509_V_OK
            self = mismatches.contains(verdict) ? .certificateHost : .untrustedCertificate
        case SSL_R_WRONG_VERSION_NUMBER, SSL_R_PACKET_LENGTH_TOO_LONG,
            SSL_R_TLSV1_ALERT_NO_APPLICATION_PROTOCOL, SSL_R_TLSV1_ALERT_PROTOCOL_VERSION:
            self = .scheme
        // TLS 1.2 reports a missing certificate as a handshake failure.
        case SSL_R_SSLV3_ALERT_HANDSHAKE_FAILURE...SSL_R_SSLV3_ALERT_CERTIFICATE_UNKNOWN,
            SSL_R_TLSV1_ALERT_UNKNOWN_CA, SSL_R_TLSV1_ALERT_ACCESS_DENIED,
            SSL_R_TLSV1_ALERT_DECRYPT_ERROR, SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED:
            self = .rejectedCertificate
        default: self = .other
        }
    }

    init(_ refusal: PeerRefusal) {
        switch refusal {
        case .busy: self = .starting
        case .wrongMember: self = .wrongMember
        case .notAllowed: self = .rejectedCertificate
        case .wrongCluster, .unknownMember, .removedMember, .versionMismatch, .malformed:
            self = .rejected
        }
    }
}
