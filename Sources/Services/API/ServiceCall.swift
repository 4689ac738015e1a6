// ServiceCall.swift: a call as the services see it, whether it comes from a connection or the simulator.
// Belongs here: the protocol. Never here: HTTP/2 (Transport).

package import Calls
package import Etcd
package import Member

/// One call, confined to its event loop.
package protocol ServiceCall: AnyObject {
    var credentials: Credentials { get }
    /// The counters of pending requests on the call's connection; nil if the call has no connection.
    var load: ConnectionLoad? { get }
    /// The client's deadline; nil if the client set none.
    var expires: Tick? { get }
    /// The state that the services attach to the call.
    var work: CallWork { get set }
    /// The memory charged for a large request; it is released when nothing refers to the call anymore.
    var charge: MemoryCharge? { get set }
    /// Bytes accepted by `send` that the client has not read yet.
    var bufferedBytes: Int { get }
    /// False once the call has finished or was canceled.
    var isOpen: Bool { get }
    /// Queues one message.
    func send(_ message: consuming [UInt8])
    /// Starts a message whose bytes follow through `sendPart`.
    func beginMessage(length: Int)
    func sendPart(_ bytes: consuming [UInt8])
    /// Finishes the call after the queued messages.
    func finish(_ status: RPCStatus)
    /// Stops delivering request messages, so that flow control holds the client back.
    func pauseReceiving()
    func resumeReceiving()
}

extension ServiceCall {
    package var load: ConnectionLoad? { nil }
    /// How fast the client reads; without a connection to measure, only the call's own backlog is known.
    var readSpeed: ReadSpeed {
        load?.reading.speed ?? (bufferedBytes > ClientMemory.smallBytesMax ? .slow : .unknown)
    }
    package var charge: MemoryCharge? {
        get { nil }
        set {}
    }
    package var expires: Tick? { nil }
}
