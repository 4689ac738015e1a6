// MemberSteps.swift: in which order the parts of a member start and stop.
// Belongs here: the order. Never here: what a step takes, which the host knows (ServerNode.swift, Simulation/World).
// Source: Architecture.md, "Start and stop".

#if SIMULATION
    internal import Etcd
#endif

/// A step of a start; the store is open, and nothing runs on it.
package enum StartStep: CaseIterable {
    /// The log saves what it gets.
    case log
    /// The other members can be reached.
    case connect
    /// The replica takes turns.
    case turns
    /// Checkpoints are written.
    case checkpoints
    /// A founder without data asks the others whether it may take part.
    case confirm
    /// Clients are let in once there is something to serve.
    case serve
}

/// A step of a stop; each begins when the one before is over.
package enum StopStep {
    /// Leadership goes to another member, so that clients who are sent away find a leader.
    case transferLeadership
    /// Calls end, and no new ones come.
    case endCalls
    /// The replica takes no more turns.
    case endTurns
    /// The connections with the other members close.
    case disconnect
    /// What is committed goes into the database file; the log has to save the intent of that.
    case checkpoint
    /// The log saves the rest, and is sealed.
    case sealLog

    /// All of them, in order.
    package static var order: [StopStep] {
        #if SIMULATION
            if ServerBug.logSealedFirst.isPlanted {
                return [.transferLeadership, .endCalls, .endTurns, .disconnect, .sealLog, .checkpoint]
            }
        #endif
        return [.transferLeadership, .endCalls, .endTurns, .disconnect, .checkpoint, .sealLog]
    }
}
