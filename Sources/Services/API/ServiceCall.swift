// ServiceCall.swift: a call as the services see it, whoever carries it: a connection, or the simulator.
// Belongs here: the seam. Never here: HTTP/2 (Transport).

package import Calls
package import Member

/// One call, confined to its event loop.
package protocol ServiceCall: AnyObject {
    /// What it brings along to prove who makes it.
    var credentials: Credentials { get }
    /// What waits of the connection that it came on; nil if it came on none.
    var load: ConnectionLoad? { get }
    /// When its client gives up; nil if it did not say.
    var expires: Tick? { get }
    /// What the call is doing; the services keep it here.
    var work: CallWork { get set }
    /// The charge for a large request, which lasts as long as anything refers to the call.
    var charge: MemoryCharge? { get set }
    /// Bytes accepted by `send` that the client has not taken yet.
    var bufferedBytes: Int { get }
    /// Whether the call can still be answered.
    var isOpen: Bool { get }
    /// Queues one message.
    func send(_ message: consuming [UInt8])
    /// Begins one message that follows in parts.
    func beginMessage(length: Int)
    /// Queues the next part.
    func sendPart(_ bytes: consuming [UInt8])
    /// Ends the call after what is queued.
    func finish(_ status: RPCStatus)
    /// Stops taking messages from the client, who is held back by flow control.
    func pauseReceiving()
    /// Takes messages again.
    func resumeReceiving()
}

extension ServiceCall {
    /// Came on no connection.
    package var load: ConnectionLoad? { nil }
    /// Carries no large request.
    package var charge: MemoryCharge? {
        get { nil }
        set {}
    }
    /// Waits as long as it may.
    package var expires: Tick? { nil }
}
