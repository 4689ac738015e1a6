// ResponseHolder.swift: a connection that buffers responses until its client reads them.
// Belongs here: the interface for load shedding in any protocol. Never here: when load is shed (LoopContext.swift).

internal import Calls

/// Buffers responses for one client; confined to its event loop.
protocol ResponseHolder: AnyObject {
    var peer: PeerInfo { get }
    /// Bytes of unsent responses.
    var bufferedBytes: Int { get }
    /// Whether responses are queued and the client reads them too slowly.
    func isSlow(at now: Int64) -> Bool
    /// Drops responses until the loop buffers at most `bytes`, or this connection has none left.
    func dropResponses(until bytes: Int)
    /// Bytes of unread responses and of incomplete requests.
    var heldBytes: Int { get }
    /// Cancels the calls or the connection if the client makes too little progress; returns whether it canceled any.
    func cancelIfSlow(at now: Int64) -> Bool
}
