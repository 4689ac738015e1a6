// RelayRequest.swift: the messages between an event loop and its member's connection to a standby's source.
// Belongs here: the values that cross threads. Never here: sending them (Standby/Relay/SourceRelay.swift).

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
    /// The `StandbyRecord.epoch` in which it may be sent.
    package let epoch: UInt64
}

/// Passes a request to the relay, and calls back exactly once, in a later turn of the calling loop.
///
/// The outcome is `notTaken` if the standby's state or its users have changed, so that the caller has to decide again.
package typealias RelaySender = (RelayRequest, @escaping (RequestOutcome) -> Void) -> Void
