// MemberHost.swift: what a member needs from its runtime environment, apart from the disk.
// Belongs here: the protocol. Never here: implementations (the real one in Server/Node, a simulated one in Simulation).

package import Etcd

/// Provides a member with a clock, message delivery, scheduling and background work.
package protocol MemberHost {
    /// The monotonic time.
    var now: Tick { get }
    /// Sends the output of a turn that took `requests` from the inbox.
    func send(after requests: [ReplicaRequest])
    /// Schedules the next turn; new input may trigger one earlier.
    func wake(_ next: NextTurn)
    /// Resumes checkpoint work ahead of schedule; callable from any thread.
    func resumeCheckpoints()
}

/// When the replica's next turn must run.
package enum NextTurn: Equatable {
    /// After the other pending work on the thread has run.
    case soon
    /// After reading from the connections for a while, because peers' messages queued up during a long turn.
    case afterReading
    /// At the given time; nil for never.
    case at(Tick?)
}
