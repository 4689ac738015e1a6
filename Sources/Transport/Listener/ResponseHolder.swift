// ResponseHolder.swift: a connection that buffers responses until its client reads them.
// Belongs here: the interface for load shedding in any protocol. Never here: its use (LoopContext+Memory.swift).

internal import Calls

/// Buffers responses for one client; confined to its event loop.
protocol ResponseHolder: AnyObject {
    var peer: PeerInfo { get }
    /// Bytes of unread responses and of incomplete requests.
    var heldBytes: Int { get }
    /// Cancels the calls or the connection if the client makes too little progress; returns whether it canceled any.
    func cancelIfSlow(at now: Int64) -> Bool
    /// Closes the connection, whatever its progress.
    func disconnect()
}
