// CoreEvent.swift: the events of world `core`, a simulated cluster of Raft nodes.
// Belongs here: the event types. Never here: handling them (CoreWorld.swift).

import Raft

/// A scheduled event; members and clients are identified by index.
enum CoreEvent {
    /// A member's timer fires.
    case wake(Int)
    /// A Raft message arrives.
    case message(Message)
    /// Member `at` learns that member `by` closed the connection between the two.
    case closed(by: Int, at: Int)
    /// A member's disk write completes; ignored if the member has restarted since (`run` is its restart count).
    case written(Int, run: Int)
    case fault(FaultStep)
    /// A member's process pauses.
    case stall(Int)
    case stallEnded(Int)
    /// A member learns the round-trip time of a probe; nil if the probe was lost.
    case roundTrip(at: Int, to: Int, microseconds: Int?)
    case sendRequest(client: Int)
    /// A client retries, if it is still waiting for attempt `number`.
    case retry(client: Int, number: Int)
    /// A forwarded request arrives at the presumed leader.
    case forwarded(client: Int, number: Int, to: Int)
    /// The leader's response arrives at the client's member.
    case responseArrived(client: Int, number: Int)
}

/// A phase of the injected fault.
enum FaultStep {
    case begin
    case end
    /// Stops a member for a rolling restart, after transferring leadership if it is the leader.
    case replace(Int)
    /// Restarts a stopped member.
    case start(Int)
}
