// ReplicaOutput.swift: what the replica asks of its host.
// Belongs here: the protocol and its defaults. Never here: implementations (ReplicaLoop.swift, the simulator).

package import Raft

/// The replica's interface to its host, the server or the simulator; each event loop gets posted messages in order.
package protocol ReplicaOutput: AnyObject {
    func post(_ message: LoopMessage, to loop: Int)
    /// Returns the bytes of events that were posted to a loop and are not yet consumed.
    func eventBytesWaiting(on loop: Int) -> Int
    /// The bytes of responses that were posted to any loop and are not yet consumed.
    var responseBytesWaiting: Int { get }
    /// The part of `responseBytesWaiting` that waits for one loop.
    func responseBytesWaiting(on loop: Int) -> Int
    /// Sends a Raft message, which may be lost but must not be delayed by other traffic.
    func send(_ message: Message)
    /// Sends a beacon, which may be lost; a member of an older release gets none.
    func send(_ beacon: HealthBeacon, to member: MemberID)
    /// Sends Raft messages and flushes posted messages immediately, in the middle of a long turn.
    func sendAtOnce(_ messages: [Message])
    /// How long this turn has taken so far, and how much of that has passed since the last `sendAtOnce`.
    var turnMilliseconds: (total: UInt64, sinceSend: UInt64) { get }
    /// The processor time of the replica's thread.
    var processorMilliseconds: UInt64 { get }
    /// Forwards requests to the leader in order; requests that cannot be sent are reported by `forwardRefused`.
    func forward(_ requests: [ForwardedRequest], to member: MemberID)
    /// Responds to a request that another member forwarded.
    func respond(_ response: ForwardedResponse, to member: MemberID)
    /// Tells an unresponsive member that this one has stepped down, in case it can still receive.
    func announceStepDown(to member: MemberID)
    /// Responds to a member that is about to join.
    func respond(_ outcome: RequestOutcome, toJoiner number: UInt64)
    /// Starts fetching corrupt pages from a member; returns false if a repair is running or was attempted recently.
    func repair(_ corruption: Corruption, from member: MemberID) -> Bool
    /// Starts fetching a snapshot from a member, unless a fetch is already running.
    func fetchSnapshot(from member: MemberID)
    /// Fetches a member's snapshot only if it includes entry `index`; otherwise `snapshotUseless` is reported.
    func fetchSnapshot(from member: MemberID, reaching index: LogIndex)
    /// Reports an event to the operator.
    func report(_ event: ReplicaEvent)
    /// Records an activity for metrics.
    func note(_ activity: ReplicaActivity)
}

extension ReplicaOutput {
    /// Defaults to 0, for hosts whose event loops consume messages immediately.
    var responseBytesWaiting: Int { 0 }

    func responseBytesWaiting(on loop: Int) -> Int { 0 }

    func note(_ activity: ReplicaActivity) {}

    /// By default, queues the messages as usual, which is soon enough where turns take no time, as in a simulation.
    func sendAtOnce(_ messages: [Message]) {
        for message in messages { send(message) }
    }

    var turnMilliseconds: (total: UInt64, sinceSend: UInt64) { (0, 0) }
    var processorMilliseconds: UInt64 { 0 }
}
