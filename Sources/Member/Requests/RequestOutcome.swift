// RequestOutcome.swift: what became of a request, whoever asked and whoever answers.
// Belongs here: the cases. Never here: when the asker is told (BatchesInFlight.swift), bytes (ForwardCodec.swift).

package import Calls

/// What became of a request.
package enum RequestOutcome: Sendable {
    /// The bytes of the response message.
    case message([UInt8])
    case failure(RPCStatus)
    /// Nothing was done with it, for the receiver does not lead: it may be sent to who does.
    case notTaken

    /// It was not carried out, or may not have been, for this reason.
    package static func refused(_ reason: String) -> Self {
        .failure(RPCStatus(.unavailable, reason))
    }

    /// Why there is no response, for people; nil if there is one.
    package var refusal: String? {
        switch self {
        case .message: nil
        case .failure(let status): status.message
        case .notTaken: "the cluster has no leader"
        }
    }
}
