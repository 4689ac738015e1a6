// Replica+Reads.swift: requests read indexes from Raft and releases the waiting reads.
// Belongs here: when to request. Never here: tracking waiters (ReadRequests.swift), executing reads (Services/API).
// Source: Rules.md G7; thesis §6.4. Each request for a read index, even a retry, has a new context to identify it.

internal import Etcd
internal import Raft
internal import Storage

extension Replica {
    /// Requests one read index for all waiting reads if a leader is known; called once per turn.
    func requestReadIndex() throws(StorageError) {
        reads.expireRounds(now: now)
        if reads.takePeerWaitTimeout(now: now) { try step(.hurryReads) }
        guard node.leader != nil else { return }
        guard let context = reads.beginRound(begun: status.requests.readsBegun, now: now) else {
            return
        }
        let mayWait = tip != nil && reads.mayWaitForPeerRequests(now: now)
        if mayWait { reads.waitForPeerRequests(now: now) }
        var effects = raft.step(.readIndex(context, mayWait: mayWait))
        sender.holdSpareHeartbeats(in: &effects)
        try perform(effects)
    }

    func noteReads(_ effects: Effects) {
        for read in effects.readStates {
            sender.noteReadConfirmed()
            reads.resolve(
                read.context, index: read.index, begun: status.requests.readsBegun, now: now)
        }
        for context in effects.readsFailed {
            reads.failed(context, pause: now.advanced(milliseconds: settings.tickMilliseconds))
        }
        releaseReads()
    }

    func releaseReads() {
        for waiter in reads.release(applied: status.published.applied) {
            switch waiter {
            case .response(let response, let index): post(response, dependingOn: index)
            case .reader(.call(let ticket)): output.post(.readable(ticket), to: Int(ticket.loop))
            case .reader(.replica):
                monitor.noteCaughtUp()
                output.report(.readable)
            case .reader(let origin): preconditionFailure("\(origin) reads nothing here")
            }
        }
    }
}
