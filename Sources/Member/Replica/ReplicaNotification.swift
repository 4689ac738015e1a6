// ReplicaNotification.swift: notifications that other components send to the replica.
// Belongs here: the kinds, and their dispatch within the replica. Never here: queueing (ReplicaInbox.swift).

package import Etcd
package import Raft
package import Storage

/// An input to the replica that is not a request, such as a peer's message or a finished log save.
package enum ReplicaNotification: Sendable {
    case saved(LogTicket)
    /// The log is waiting for disk space.
    case logFull
    case logFailed(StorageError)
    /// The entries before this index were removed from the log.
    case logReleased(before: LogIndex)
    /// A Raft message from another member.
    case message(Message, stamp: SenderStamp)
    case beacon(HealthBeacon, from: MemberID)
    /// The leader's responses to forwarded requests.
    case responses([ForwardedResponse])
    /// A member's Raft connection was established, or broke.
    case connected(MemberID)
    case disconnected(MemberID)
    /// The leader of a term has stepped down, because it heard from no quorum.
    case steppedDown(MemberID, in: Term)
    /// A member has opened its Raft connection and reported its last log index.
    case peerReportedLog(MemberID, lastIndex: LogIndex)
    /// The forwarding connection to a member was established, broke, or could not send the requests with these numbers.
    case forwardReady(MemberID, checksTerm: Bool)
    case forwardLost(MemberID)
    case forwardRefused([UInt64])
    /// A quorum of the initial members is known to be bootstrapping too.
    case bootstrapConfirmed
    /// A read found corruption in the database.
    case corrupt(StorageError)
    /// A repair finished, with the repaired pages and the pages that are still corrupt.
    case repaired(Set<UInt32>, remaining: [UInt32])
    /// The process is about to stop, so leadership should be transferred.
    case leave
    /// A snapshot was not fetched because it did not include the required entry.
    case snapshotUseless
}

extension Replica {
    package func take(_ item: ReplicaNotification, now: Tick) {
        raft.setTime(max(self.now, now))
        switch item {
        case .saved(let ticket): saved(through: ticket)
        case .logFull: resources.noteLogFull()
        case .logFailed(let error): logFailed(error)
        case .logReleased(let first): logReleased(before: first)
        case .message(let message, let stamp): received(message, stamp: stamp)
        case .beacon(let beacon, let member): monitor.note(beacon, of: member)
        case .responses(let responses): responses.forEach(receivedResponse)
        case .connected(let member): connected(member)
        case .disconnected(let member): disconnected(member)
        case .steppedDown(let member, let term): steppedDown(member, in: term)
        case .peerReportedLog(let member, let last):
            if hasCommittedInTerm { regression.peerReportedLog(member, lastIndex: last) }
        case .forwardReady(let member, let checks): forwardReady(to: member, checksTerm: checks)
        case .forwardLost(let member): forwardLost(to: member)
        case .forwardRefused(let sequences): forwardRefused(sequences)
        case .corrupt(let error):
            if let corruption = Corruption(error) {
                integrity.noteCorruption(corruption, because: error)
            }
        case .repaired(let pages, let remaining): pagesRepaired(pages, remaining: remaining)
        case .bootstrapConfirmed: bootstrapConfirmed()
        case .snapshotUseless: admission.noteUselessSnapshot()
        case .leave:
            transferLeadershipToBest(reason: "this member is about to stop", cause: .routine)
        }
    }
}

extension ReplicaNotification {
    package init(_ report: LogReport) {
        switch report {
        case .saved(let ticket): self = .saved(ticket)
        case .full: self = .logFull
        case .failed(let error): self = .logFailed(error)
        }
    }
}
