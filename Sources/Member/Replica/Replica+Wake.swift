// Replica+Wake.swift: when the replica must wake next, and which inputs may wait until then.
// Belongs here: deadlines and request coalescing. Never here: the work itself (Replica.swift).
// Source: Architecture.md, "The write path", 2 and 3. A coalesced request waits in the replica's inbox without waking
// the replica, so that it is processed together with later requests.

package import Etcd
internal import Raft
internal import Storage

/// The kinds of requests that may accumulate without waking the replica, to be processed together later.
package enum CoalescedRequests {
    case nothing
    /// Read index requests, which wait to share one read index while fewer than `until` reads began since startup.
    case reads(until: Int)
    /// Requests that go through the log.
    case writes
    case everything

    /// Returns whether a set of requests may keep waiting without waking the replica.
    ///
    /// - Parameters:
    ///   - isForReadsOnly: whether all of them are read index requests.
    ///   - isForLogOnly: whether all of them go through the log.
    ///   - readsBegun: the number of linearizable reads begun since startup.
    package func delays(isForReadsOnly: Bool, isForLogOnly: Bool, readsBegun: Int) -> Bool {
        switch self {
        case .nothing: false
        case .reads(let wanted): isForReadsOnly && readsBegun < wanted
        case .writes: isForLogOnly
        case .everything: true
        }
    }
}

extension Replica {
    /// When `turn` must be called next even if no input arrives; nil for never.
    package var nextWake: Tick? {
        guard failure == nil else { return nil }
        let soon = now.advanced(milliseconds: settings.tickMilliseconds)
        let tick = raft.nextTick
        // Coalesced read requests may still be waiting in the inbox.
        let coalescingDeadline = reads.coalescer.until > now ? reads.coalescer.until : nil
        var wake = EarliestDeadline()
        if isWaiting { wake.add(soon) }
        wake.add(coalescingDeadline)
        wake.add(monitor.nextWake)
        wake.add(forwarder.table.nextDeadline)
        wake.add(saver.saves.delayedUntil)
        wake.add(sender.writeQuorum.deadline)
        wake.add(sender.readQuorum.deadline)
        guard let tip else {
            wake.add(tick)
            return wake.tick
        }
        wake.add(reads.peerWaitDeadline)
        wake.add(pipeline.pause.nextWake(now: now))
        // Coalesced writes do not wake the replica, so wake when the next batch may begin.
        if !status.raft.leadsAsSoleVoter, !canStartBatch { wake.add(pipeline.nextExtraBatchAt) }
        if isSingleNode { wake.add(reads.nextRetry) }
        // Overdue background work must have been blocked in the last turn, so retry after a tick instead of spinning.
        wake.add(nextBackgroundWork(of: tip.executor).map { $0 > now ? $0 : soon })
        if !isSingleNode { wake.add(tick) }
        if resources.diskSpace.isFull || resources.diskSpace.isLogFull {
            wake.add(now.advanced(milliseconds: DiskSpaceMonitor.checkMilliseconds))
        }
        return wake.tick
    }

    private func nextBackgroundWork(of executor: Executor) -> Tick? {
        var due = EarliestDeadline()
        due.add(executor.leases.nextDeadline.map { max($0, background.nextLeaseCheck) })
        due.add(executor.logins.clock.nextDeadline.map { max($0, background.nextLoginCheck) })
        due.add(background.nextWake)
        due.add(background.nextRewrite(on: executor))
        due.add(background.nextQuotaStep(on: executor))
        return due.tick
    }

    /// Whether any blocked work needs periodic retries.
    private var isWaiting: Bool {
        corruption != nil || reads.waitingCount > 0 || hasDeferredEntryReads || !leaseLists.isEmpty
            // Requests queued behind uncommitted batches need no timer, because the commit wakes the replica.
            || !backlog.isEmpty && (pipeline.isEmpty || isThrottled)
            || (tip == nil && (!backlog.isEmpty || !forwarder.table.maySend(now: now)))
    }

    /// The kinds of new requests that need not wake the replica, because it could not start them yet anyway.
    ///
    /// They accumulate into larger, cheaper batches until a commit, a response or the next tick wakes the replica.
    package var coalescing: CoalescedRequests {
        if tip == nil ? !forwarder.table.maySend(now: now) : !canStartBatch {
            // A sole voter may have no ticks to wake it, so keepalives must do so. Otherwise they would wait until a
            // slow disk finishes its write, and their leases could expire.
            return status.raft.leadsAsSoleVoter ? .writes : .everything
        }
        if reads.isAtRoundLimit { return .reads(until: .max) }
        if reads.coalescer.delays(begun: status.requests.readsBegun, now: now) {
            return .reads(until: reads.coalescer.target)
        }
        return .nothing
    }

    /// Whether a completed log save must wake the replica.
    ///
    /// A leader's own save usually finishes before a quorum has the entries, and so commits nothing. It can then wait
    /// until a follower's response or the next heartbeat wakes the replica.
    package var awaitsSaves: Bool {
        // A sole voter has no heartbeats that would wake it later.
        status.raft.leadsAsSoleVoter || saver.saves.holdsMessages || hasDeferredEntryReads
            || saver.saves.isFull
            || raft.awaitsSave
    }

    /// Whether followers wait for entries that must first be read from disk.
    private var hasDeferredEntryReads: Bool { leadership?.deferredReads.isEmpty == false }
}
