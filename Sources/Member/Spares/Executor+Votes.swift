// Executor+Votes.swift: stores a `VoteChange`.
// Belongs here: the writes, and the stored list of supporters. Never here: the decision (VoteManager.swift).

internal import Raft
internal import Storage

extension Executor {
    /// Makes the change that is due now; one that was decided before the request was queued might be unsafe by now.
    func assignVotes() throws(RequestFailure) -> [UInt8] {
        guard let change = dueVoteChange() else { return [] }
        try storing { () throws(StorageError) in
            switch change {
            case .step(let step):
                guard var row = memberRegistry[step.member] else { return }
                row.role = step.role
                try memberRegistry.set(row)
            case .record(let supporters):
                let text = supporters.map { String($0.rawValue, radix: 16) }.joined(separator: ",")
                try meta.set(.spareSupporters, to: Array(text.utf8))
                try memberRegistry.reload()
            }
        }
        return []
    }
}

extension MetaTable {
    /// The members that allowed votes to move when a leader last heard from them.
    func spareSupporters() throws(StorageError) -> [MemberID] {
        String(decoding: try bytes(.spareSupporters) ?? [], as: UTF8.self).split(separator: ",")
            .compactMap { UInt64($0, radix: 16) }.map { MemberID($0) }
    }
}
