// SourceConnection.swift: a connection to one member of the source, for following it and for relaying to it.
// Belongs here: the interface. Never here: sockets (Server/Standby), deadlines and logins (SourceClient, SourceLink).

package import Calls
package import Etcd
package import Member

/// Concurrent calls, none of which blocks; releasing the connection closes it.
package protocol SourceConnection: AnyObject {
    func send(_ number: UInt64, _ method: Method, _ request: [UInt8], token: String)

    /// Returns what has arrived: one outcome for each call, or a stream's messages and then its status.
    ///
    /// - Throws: `disconnected`, from then on. The outcome of the open calls is unknown.
    func receive() throws(StandbyFailure) -> [(number: UInt64, outcome: RequestOutcome)]
}

extension Method {
    /// Whether a standby's call has several responses; it renews a lease with one request.
    package var isSourceStream: Bool { self == .watch || self == .snapshot }
}

extension RPCStatus {
    /// The source has executed the call, and its response is too large to keep.
    package static let oversized = RPCStatus(
        .resourceExhausted, "the response is too large for the standby")
}

extension RequestOutcome {
    /// The message, if the call has not failed.
    func get() throws(StandbyFailure) -> [UInt8] {
        switch self {
        case .message(let message): return message
        case .failure(RPCStatus.oversized): throw .tooLarge
        case .failure(let status): throw .refused(status)
        case .notTaken: throw .disconnected("the member is shutting down")
        }
    }

    func decoded<Response: WireDecodable>() throws(StandbyFailure) -> Response {
        try SourceClient.decode(get())
    }
}
