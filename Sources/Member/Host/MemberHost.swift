// MemberHost.swift: what a member needs of the machine that it runs on, beside the disk.
// Belongs here: the seam. Never here: a machine (Server/Node has the real one, Simulation/Node a simulated one).

/// Time, sending, waking and background work.
package protocol MemberHost {
    /// What the monotonic clock shows.
    var now: Tick { get }
    /// Sends what the replica has said in a turn.
    ///
    /// - Parameter requests: what the turn took.
    func send(after requests: [ReplicaRequest])
    /// Has the next turn taken, unless what comes in calls for one before.
    func wake(_ next: NextTurn)
    /// Has the work of checkpoints gone on with, though its time has not come; from any thread.
    func resumeCheckpoints()
}

/// When the replica's next turn has to come.
package enum NextTurn: Equatable {
    /// Once whoever else is on the thread has had a turn.
    case soon
    /// Once the connections were read for a while: this turn was long, and other members wait to be heard.
    case afterReading
    /// At this moment; nil for never.
    case at(Tick?)
}
