// Replica+Receipts.swift: determines the outcome of this member's forwarded requests from the committed log.
// Belongs here: making and keeping receipts, and the conclusions from them. Never here: forwarding
// (Replica+Forward.swift), a deposed leader's own requests (Replica+Orphans.swift).
// Source: Replication.md, "Exactly-once forwarding".
//
// An entry's receipts name the forwarded requests whose changes it may hold, and carry their responses up to a size
// limit. Receipts are sent with the entry but kept only in memory, so a member may have an entry without its receipts.
//
// A leader executes a forwarded request only in the term in which it was sent, and terms never decrease along the log.
// A member that has applied an entry of a later term has therefore seen every entry that can hold the request. If it
// had the receipts of all of them and none named the request, the request had no effect and never will.

internal import Etcd
internal import Raft
internal import Storage
internal import Synchronization

extension Replica {
    /// Whether this leader may execute a request.
    ///
    /// False if the request was forwarded in another term, or before a fence (a barrier request, Replica+Fence.swift).
    /// Its sender may resend such a request, which could then be executed twice.
    func mayExecute(_ request: ReplicaRequest) -> Bool {
        #if SIMULATION
            if settings.isFirstRelease || ServerBug.otherTermExecuted.isPlanted { return true }
        #endif
        guard case .member(let member, let sequence) = request.origin, request.sent.term != .zero
        else {
            return true
        }
        return request.sent.term == node.term
            && role.leadership?.fences.isFenced(sequence, of: member) == false
    }

    /// Creates the receipts that are replicated with an entry of this leader.
    func issueReceipts(of entry: EntryID, responses: [ProposedBatch.Response]) {
        if !isSingleNode { keep([EntryReceipts(of: entry, responses: responses)]) }
    }

    /// Keeps receipts until their requests time out; a follower keeps other members' too, in case it becomes leader.
    func keep(_ receipts: [EntryReceipts]) {
        #if SIMULATION
            if settings.isFirstRelease { return }
        #endif
        guard !receipts.isEmpty else { return }
        let expires = requestDeadline
        status.receipts.withLock { table in
            table.removeExpired(now: now)
            for one in receipts {
                table.add(one, until: expires, bytesMax: settings.memory.receiptBytes)
            }
        }
    }

    /// Responds to the forwarded requests in newly published entries, and resends those that can no longer commit.
    func settleForwarded(by published: Range<LogIndex>) {
        guard forwards.count > 0 else { return }
        let entries = node.entries(in: published)
        // The receipts of a split batch come with its last part.
        for entry in entries where entry.kind != .noop && !entry.isContinued {
            settleForwarded(by: entry.id)
        }
        #if SIMULATION
            if ServerBug.forwardedNeverResent.isPlanted {
                return forwards.markUntraceable { $0.sent.term < node.term }
            }
        #endif
        guard let last = entries.last else { return }
        forwards.takeUnexecuted(before: last.id.term).forEach(resend)
    }

    private func settleForwarded(by entry: EntryID) {
        let found = status.receipts.withLock { $0[entry] }
        guard let receipts = found?.receipts(of: node.id) else {
            #if SIMULATION
                if ServerBug.missingReceiptsIgnored.isPlanted { return }
            #endif
            return forwards.markUntraceable { $0.sent.term == entry.term }
        }
        #if SIMULATION
            if ServerBug.receiptsIgnored.isPlanted { return }
            if ServerBug.receiptsMixedUp.isPlanted, receipts.count > 1,
                let request = forwards.take(receipts[0].sequence)
            {
                deliver(.message(receipts[1].response.array), to: request.origin)
            }
        #endif
        for receipt in receipts {
            guard !receipt.omitsResponse else {
                forwards.markUntraceable(of: receipt.sequence)
                continue
            }
            guard let request = forwards.take(receipt.sequence) else { continue }
            deliver(.message(receipt.response.array), to: request.origin, dependingOn: entry.index)
        }
    }
}
