// Executor+Votes.swift: stores a `VoteChange`.
// Belongs here: the writes. Never here: the decision (VoteManager.swift).

internal import Raft
internal import Storage

extension Executor {
    /// Makes the change that is due now; one that was decided before the request was queued might be unsafe by now.
    func assignVotes() throws(RequestFailure) -> [UInt8] {
        let change = dueVoteChange()
        try storing { () throws(StorageError) in
            switch change {
            case .step(let step): try take(step)
            case .record(let record):
                try record.store(in: meta)
                try memberRegistry.reload()
            case .probe, nil: batch.needsEntry = true
            }
        }
        return []
    }

    private func take(_ step: VotePlan.Step) throws(StorageError) {
        if let replaced = step.replaced {
            var record = try VoteRecord(meta)
            record.outgoingVoters = Membership(members).voters
            try record.store(in: meta)
            try setRole(of: replaced, to: .learner)
        }
        try setRole(of: step.member, to: step.role)
    }

    private func setRole(of member: MemberID, to role: MemberRow.Role) throws(StorageError) {
        guard var row = memberRegistry[member] else { return }
        row.role = role
        try memberRegistry.set(row)
    }
}
