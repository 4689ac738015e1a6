// ResponseHolder.swift: a connection whose client may leave answers unread.
// Belongs here: what the loop asks of it, whatever its protocol. Never here: when (LoopContext.swift).

internal import Calls

/// Holds answers for one client; confined to its event loop.
protocol ResponseHolder: AnyObject {
    var peer: PeerInfo { get }
    /// Bytes of answers that wait for the client.
    var bufferedBytes: Int { get }
    /// Whether answers wait for a client that hardly takes any.
    func isSlow(at now: Int64) -> Bool
    /// Lets go of answers until the loop holds no more than `bytes`, or nothing is left.
    func dropResponses(until bytes: Int)
    /// Bytes of unread responses and of incomplete requests.
    var heldBytes: Int { get }
    /// Checks the client's progress, and cancels what makes too little; returns whether anything was canceled.
    func cancelIfSlow(at now: Int64) -> Bool
}
