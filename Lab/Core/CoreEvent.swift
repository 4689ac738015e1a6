// CoreEvent.swift: what can happen in a cluster of cores.
// Belongs here: the events. Never here: what they do (CoreWorld.swift).

import Raft

/// One thing that happens.
enum CoreEvent {
    /// A member looks at its clock.
    case wake(Int)
    /// A message of the core comes.
    case message(Message)
    /// A member hears that another's process has closed its connection.
    case closed(by: Int, at: Int)
    /// A disk has finished what it wrote, if the process that asked is still there.
    case written(Int, run: Int)
    /// A fault begins, or the next part of it.
    case fault(FaultStep)
    /// A process stalls, and continues.
    case stall(Int)
    case stallEnded(Int)
    /// A member learns how long a probe took; nil if it was lost.
    case roundTrip(at: Int, to: Int, microseconds: Int?)
    /// A client begins its next request.
    case sendRequest(client: Int)
    /// A client tries again, if it still waits for that try.
    case retry(client: Int, number: Int)
    /// A member hands a request on to the leader.
    case forwarded(client: Int, number: Int, to: Int)
    /// The leader's answer comes back to the client's member.
    case responseArrived(client: Int, number: Int)
}

/// A part of a fault.
enum FaultStep {
    /// It begins.
    case begin
    /// It is over.
    case end
    /// A member is stopped as an upgrade does it, once it does not lead.
    case replace(Int)
    /// It starts again.
    case start(Int)
}
