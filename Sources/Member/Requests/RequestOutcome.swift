// RequestOutcome.swift: the result of a local or forwarded request.
// Belongs here: the cases. Never here: when to respond (BatchPipeline.swift), encoding (ForwardCodec.swift).

package import Calls

package enum RequestOutcome: Sendable {
    /// The bytes of the response message.
    case message([UInt8])
    case failure(RPCStatus)
    /// The receiver did not execute the request, for example because it does not lead, so it can safely be resent.
    case notTaken

    /// Returns an `unavailable` failure for a request that was not, or may not have been, executed.
    package static func refused(_ reason: String) -> Self {
        .failure(RPCStatus(.unavailable, reason))
    }

    /// A human-readable reason for the failure; nil on success.
    package var refusal: String? {
        switch self {
        case .message: nil
        case .failure(let status): status.message
        case .notTaken: "the cluster has no leader"
        }
    }
}
