// S3Error.swift: why a request to a bucket failed.
// Belongs here: the causes, and decoding a server's error response. Never here: retrying (S3Bucket.swift).
// Source: Amazon S3 API Reference, "Error responses".

package import Storage
package import Transport

package enum S3Error: Error, CustomStringConvertible {
    case connection(ClientError)
    case refused(S3Refusal)
    case file(DiskError)
    /// No access key could be obtained.
    case credentials(String)
    case stopped

    var isRetryable: Bool {
        switch self {
        case .connection(let error): if case .tls = error { false } else { true }
        case .refused(let refusal): refusal.isTransient
        case .file, .credentials, .stopped: false
        }
    }

    /// Whether the server works, but asks for fewer requests.
    var isThrottling: Bool {
        guard case .refused(let refusal) = self else { return false }
        return refusal.cause == .slowDown || refusal.status == 429
    }

    package var description: String {
        switch self {
        case .connection(let error): "\(error)"
        case .refused(let refusal):
            "the server returned status \(refusal.status): \(refusal.reason)"
        case .file(let error): "\(error)"
        case .credentials(let reason): "cannot get credentials: \(reason)"
        case .stopped: "the member is stopping"
        }
    }
}

/// A response that reports an error, or lacks the result.
package struct S3Refusal {
    /// What the server's error code means.
    enum Cause {
        case missingObject
        /// The server's disk is full, or a quota is exhausted.
        case full
        /// The access key may have expired or been replaced.
        case staleKey
        /// The server is busy or has failed, whatever the HTTP status says; RequestTimeout comes with status 400.
        case temporary
        /// The request rate is too high.
        case slowDown
        case other

        init(code: String?) {
            switch code {
            case "NoSuchKey": self = .missingObject
            // These are the codes of MinIO and Ceph.
            case "XMinioStorageFull", "XMinioAdminBucketQuotaExceeded", "QuotaExceeded":
                self = .full
            case "ExpiredToken", "InvalidToken", "InvalidAccessKeyId", "TokenRefreshRequired",
                "SignatureDoesNotMatch":
                self = .staleKey
            case "InternalError", "RequestTimeout", "ServiceUnavailable": self = .temporary
            case "SlowDown", "SlowDownRead", "SlowDownWrite": self = .slowDown
            default: self = .other
            }
        }
    }

    let status: Int
    let cause: Cause
    let isTransient: Bool
    /// For display only, such as "AccessDenied: Access Denied".
    let reason: String

    private static let reasonLengthMax = 300

    /// - Parameter note: text to append to the reason.
    init(_ response: HTTPClient.Response, note: String = "") {
        let code = S3Bucket.element("Code", of: response.body)
        var details = [code, S3Bucket.element("Message", of: response.body)].compactMap { $0 }
        if let region = response.header("x-amz-bucket-region") {
            details.append("the bucket is in \(region)")
        }
        let text = details.isEmpty ? "no reason given" : details.joined(separator: ": ")
        let cause = Cause(code: code)
        status = response.status
        self.cause = cause
        isTransient =
            response.status >= 500 || [408, 429].contains(response.status) || cause == .temporary
            || cause == .slowDown
        reason = String(text.prefix(Self.reasonLengthMax)) + note
    }

    /// A response with a successful status that lacks an element or a header.
    init(_ response: HTTPClient.Response, lacking name: String, isTransient: Bool = false) {
        status = response.status
        cause = .other
        self.isTransient = isTransient
        reason = "no \(name) in the response"
    }
}
