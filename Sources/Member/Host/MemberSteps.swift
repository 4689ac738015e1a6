// MemberSteps.swift: in which order the parts of a member start and stop.
// Belongs here: the order. Never here: how the host implements each step (ServerNode.swift, Simulation/World).
// Source: Architecture.md, "Start and stop".

#if SIMULATION
    internal import Etcd
#endif

/// The startup steps, in order; the store is already open but idle.
package enum StartStep: CaseIterable {
    /// Start the log writer.
    case log
    /// Connect to the other members.
    case connect
    /// Start running the replica's turns.
    case turns
    /// Start writing checkpoints.
    case checkpoints
    /// On an initial member without data, ask the peers whether it may take part.
    case confirm
    /// Serve clients once `ClientGate` opens.
    case serve
}

/// The shutdown steps; each starts when the previous one has finished.
package enum StopStep {
    /// Transfer leadership first, so that the cluster has a leader when this member's clients reconnect elsewhere.
    case transferLeadership
    /// Finish client calls and accept no new ones.
    case endCalls
    /// Stop running the replica's turns.
    case endTurns
    /// Close the peer connections.
    case disconnect
    /// Write committed changes to the database file; a checkpoint is first recorded in the log, which must be open.
    case checkpoint
    /// Flush and seal the log.
    case sealLog

    package static var order: [StopStep] {
        #if SIMULATION
            if ServerBug.logSealedFirst.isPlanted {
                return [
                    .transferLeadership, .endCalls, .endTurns, .disconnect, .sealLog, .checkpoint,
                ]
            }
        #endif
        return [.transferLeadership, .endCalls, .endTurns, .disconnect, .checkpoint, .sealLog]
    }
}
