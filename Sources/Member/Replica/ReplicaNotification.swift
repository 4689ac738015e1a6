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
    case answers([ForwardedAnswer])
    /// A connection for a member's messages stands, or broke.
    case connected(UInt64)
    case disconnected(UInt64)
    /// A member has made such a connection, and its log ended with this entry then.
    case introduced(UInt64, lastIndex: UInt64)
    /// The connection for requests to a member stands, broke, or did not take these requests.
    case forwardReady(UInt64, checksTerm: Bool)
    case forwardLost(UInt64)
    case forwardRefused([UInt64])
    /// The other initial members are founding too.
    case confirmed
    /// Reading found something of the database damaged.
    case damaged(StorageError)
    /// Of the pages of the database file that were bad, these are whole again, and those are not.
    case mended(Set<UInt32>, left: [UInt32])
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
        case .logFull: diskRoom.noteLogFull()
        case .logFailed(let error): logFailed(error)
        case .logReleased(let first): logReleased(before: first)
        case .message(let message, let stamp): received(message, stamp: stamp)
        case .answers(let answers): answers.forEach(answered)
        case .connected(let member): connected(member)
        case .disconnected(let member): disconnected(member)
        case .introduced(let member, let last): introduced(member, lastIndex: last)
        case .forwardReady(let member, let checks): forwardReady(to: member, checksTerm: checks)
        case .forwardLost(let member): forwardLost(to: member)
        case .forwardRefused(let sequences): forwardRefused(sequences)
        case .damaged(let error):
            if let damage = Corruption(error) { found(damage, because: error) }
        case .mended(let pages, let left): mended(pages, left: left)
        case .confirmed: confirmed()
        case .snapshotUseless: part.following?.oversized?.noteUselessSnapshot()
        case .leave: handOverToBest(reason: "this member is about to stop")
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
