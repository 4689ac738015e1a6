// RegressionMonitor.swift: handles a log, local or a peer's, that has lost acknowledged entries.
// Belongs here: collecting evidence and reporting results. Never here: the decision (LogRegression.swift).

internal import Raft

/// Owns what is known about entries that members acknowledged and then lost.
final class RegressionMonitor: ReplicaPart {
    let context: ReplicaContext
    private var regression = LogRegression()

    init(_ context: ReplicaContext) {
        self.context = context
    }

    /// Detects lost entries by comparing the last index that a connecting member reports with what it acknowledged.
    ///
    /// Call this only on a leader that has committed an entry of its term.
    func peerReportedLog(_ member: MemberID, lastIndex: LogIndex) {
        guard
            let found = regression.check(
                member, endsAt: lastIndex, committed: EntryID(term: node.term, index: node.commit))
        else { return }
        status.regression.note(lost: regression.lost)
        output.report(
            .logWentBackwards(member: member, acknowledged: found.through.index, last: lastIndex))
    }

    /// Notes what a message reveals about lost entries; returns false for a vote message that Raft must not see.
    ///
    /// - Parameter termStart: the first index of this member's term as leader; nil on a follower.
    func admits(_ message: Message, stamp: SenderStamp?, termStart: LogIndex?) -> Bool {
        if let entry = stamp?.lostThrough, entry != .zero,
            regression.learn(lostThrough: entry, ownLast: node.last)
        {
            output.report(
                .logWentBackwards(
                    member: node.id, acknowledged: entry.index, last: node.last.index))
        }
        switch message.body {
        case .appendAccepted(let match):
            guard let start = termStart, message.term == node.term,
                start <= match, match <= node.last.index
            else { break }
            let entry = EntryID(term: message.term, index: match)
            if regression.note(entry, acknowledgedBy: message.from) {
                status.regression.note(lost: regression.lost)
            }
        case .preVoteRequest, .voteRequest, .preVoteAnswer, .voteAnswer:
            return regression.allows(message.body, ownLast: node.last)
        default: break
        }
        return true
    }

    /// Forgets the members that were removed.
    func keepOnly(_ members: [MemberID]) {
        regression.keep(only: members)
        status.regression.note(lost: regression.lost)
    }
}
