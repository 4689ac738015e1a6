// RelayRequest.swift: the messages between an event loop and its member's connection to a standby's source.
// Belongs here: the values that cross threads. Never here: sending them (Standby/Relay/SourceRelay.swift).

package import Calls
package import Etcd
package import Member

/// An authorized request for the source.
package struct RelayRequest: Sendable {
    /// `range` asks only for the source's current revision, and has no message.
    package let method: Method
    package let message: [UInt8]
    /// The request is not sent after this time.
    package let deadline: Tick
    /// The users against which the request was authorized, or older ones; nil if it needs no permission.
    package let users: AuthMark?

}

package enum RelayOutcome: Sendable {
    /// The source's response without its header, which had `revision`; `epoch` is the standby's at the time.
    case response([UInt8], revision: Int64, epoch: UInt64)
    case failure(RPCStatus)
    /// The request has had no effect, because the cluster was promoted or has stopped relaying.
    case notForwarded
    /// The request has had no effect, and must be authorized again.
    case usersChanged
}

/// Passes a request to the relay, and calls back exactly once, in a later turn of the calling loop.
package typealias RelaySender = (RelayRequest, @escaping (RelayOutcome) -> Void) -> Void
