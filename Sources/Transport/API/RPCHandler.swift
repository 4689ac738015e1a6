// RPCHandler.swift: the callbacks through which Transport delivers gRPC calls to the server.
// Belongs here: the callbacks and their order. Never here: what a call means.
// Invariant: every callback comes on the handler's own event loop, one at a time.

public import Calls

/// Why a call ended before the handler finished it.
public enum CancelReason: Sendable {
    /// The client reset the stream, or violated the protocol on it.
    case reset
    /// The connection is gone.
    case connectionClosed
    /// The client's deadline passed; the status from `deadlineStatus` has already been sent.
    case deadline
}

/// Handles the gRPC calls of all connections of one event loop.
///
/// The input of one `RPCCall` arrives in this order: `start`, `received` any number of times, then `halfClosed` (not
/// for unary methods). `canceled` may come at any time between `start` and `RPCCall.finish`; only `finished` can follow
/// it. A method with one request message gets `start` only when that message is complete.
public protocol RPCHandler: AnyObject {
    /// A call arrived.
    func start(_ call: RPCCall)
    /// One complete message arrived, without its prefix.
    ///
    /// For unary methods this comes once, when the client has also closed its side.
    func received(_ call: RPCCall, _ message: [UInt8])
    /// The status for a call whose deadline passes after `start`; before `start` it is always DeadlineExceeded.
    ///
    /// Some clients retry after DeadlineExceeded if their own clock shows time left, so a call that must not run twice
    /// needs another status.
    func deadlineStatus(of call: RPCCall) -> RPCStatus
    /// The handler or Transport has set the call's final status; only called after `start`.
    func finished(_ call: RPCCall, _ code: GRPCCode)
    /// A response message was queued on a streaming call.
    func sent(_ call: RPCCall)
    /// The client will send no more messages.
    func halfClosed(_ call: RPCCall)
    /// The call was canceled, and no further responses can be sent.
    func canceled(_ call: RPCCall, _ reason: CancelReason)
    /// `bufferedBytes` fell below the low-water mark after having been above the high-water mark.
    func drained(_ call: RPCCall)
    /// All callbacks of this event loop turn are done; messages sent now still join the turn's flush.
    func endOfTurn()
}

extension RPCHandler {
    /// Returns DeadlineExceeded by default, which is safe for calls that may be retried.
    public func deadlineStatus(of call: RPCCall) -> RPCStatus { .deadlineExceeded }
    /// Does nothing by default.
    public func finished(_ call: RPCCall, _ code: GRPCCode) {}
    /// Does nothing by default.
    public func sent(_ call: RPCCall) {}
}
