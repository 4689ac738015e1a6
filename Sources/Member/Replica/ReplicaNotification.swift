// ReplicaNotification.swift: notifications that other components send to the replica.
// Belongs here: the kinds, and their dispatch within the replica. Never here: queueing (ReplicaInbox.swift).

package import Raft
package import Storage

/// A notification to the replica from a thread other than the event loops.
package enum ReplicaNotification: Sendable {
    case saved(LogTicket)
    /// The log waits for space.
    case logFull
    case logFailed(StorageError)
    /// The log begins with this entry now.
    case logReleased(before: UInt64)
    /// What another member's core says.
    case message(Message, stamp: SenderStamp)
    /// The leader's answers to what was forwarded.
    case responses([ForwardedResponse])
    /// A connection for a member's messages stands, or broke.
    case connected(UInt64)
    case disconnected(UInt64)
    /// A member has made such a connection, and its log ended with this entry then.
    case peerReportedLog(UInt64, lastIndex: UInt64)
    /// The connection for requests to a member stands, broke, or did not take these requests.
    case forwardReady(UInt64, checksTerm: Bool)
    case forwardLost(UInt64)
    case forwardRefused([UInt64])
    /// The other initial members are founding too.
    case bootstrapConfirmed
    /// Reading found something of the database damaged.
    case corrupt(StorageError)
    /// Of the pages of the database file that were bad, these are whole again, and those are not.
    case repaired(Set<UInt32>, remaining: [UInt32])
    /// The process is about to stop: somebody else should lead.
    case leave
    /// A snapshot did not reach the entry for which it was wanted, and was not fetched.
    case snapshotUseless
}

extension Replica {
    /// Takes one piece of news.
    package func take(_ item: ReplicaNotification, now: Tick) {
        self.now = max(self.now, now)
        switch item {
        case .saved(let ticket): saved(through: ticket)
        case .logFull: diskSpace.noteLogFull()
        case .logFailed(let error): logFailed(error)
        case .logReleased(let first): logReleased(before: first)
        case .message(let message, let stamp): received(message, stamp: stamp)
        case .responses(let responses): responses.forEach(receivedResponse)
        case .connected(let member): connected(member)
        case .disconnected(let member): disconnected(member)
        case .peerReportedLog(let member, let last): peerReportedLog(member, lastIndex: last)
        case .forwardReady(let member, let checks): forwardReady(to: member, checksTerm: checks)
        case .forwardLost(let member): forwardLost(to: member)
        case .forwardRefused(let sequences): forwardRefused(sequences)
        case .corrupt(let error):
            if let corruption = Corruption(error) { noteCorruption(corruption, because: error) }
        case .repaired(let pages, let remaining): pagesRepaired(pages, remaining: remaining)
        case .bootstrapConfirmed: bootstrapConfirmed()
        case .snapshotUseless: role.followerState?.oversized?.noteUselessSnapshot()
        case .leave: transferLeadershipToBest(reason: "this member is about to stop")
        }
    }
}

extension ReplicaNotification {
    /// What the log's writer says.
    package init(_ report: LogReport) {
        switch report {
        case .saved(let ticket): self = .saved(ticket)
        case .full: self = .logFull
        case .failed(let error): self = .logFailed(error)
        }
    }
}
