// Replica+Wake.swift: when the replica must wake next, and which inputs may wait until then.
// Belongs here: deadlines and request coalescing. Never here: the work itself (Replica.swift).
// Source: Architecture.md, "The write path", 3 and 4: requests that come together leave together.

internal import Raft
internal import Storage
internal import Synchronization

extension Replica {
    /// Ends a turn; returns true if it took so long that peer messages must be read before the next turn.
    ///
    /// - Parameter now: the time at the end of the turn; the rest of the turn used its start time.
    package func endTurn(now: Tick) -> Bool {
        let began = self.now
        let length = now.since(began)
        background.ended(turn: began, at: now)
        tip?.executor.turnEnded(after: length)
        releaseCacheIfDue(now: now)
        guard length >= ReplicaLimits.longTurnMilliseconds else { return false }
        tip?.executor.leases.compensateForStall(from: began, to: now)
        saves.compensateForStall(from: began, to: now)
        return true
    }

    /// Empties the writer's SQLite cache periodically, and drops the receipts that an idle member still has.
    ///
    /// The cached pages are copies of the page store's, and a busy leader refills the cache in a few milliseconds.
    private func releaseCacheIfDue(now: Tick) {
        guard now >= nextCacheRelease else { return }
        nextCacheRelease = now.advanced(milliseconds: ReplicaLimits.cacheReleaseMilliseconds)
        tip?.connection.releaseCache()
        status.receipts.withLock { $0.removeExpired(now: now) }
    }

    /// When `turn` must be called next even if no input arrives; nil for never.
    package var nextWake: Tick? {
        guard failure == nil else { return nil }
        let soon = now.advanced(milliseconds: settings.tickMilliseconds)
        let tick = ticks.due(after: node.ticksUntilDue)
        // Coalesced read requests may still be waiting in the inbox.
        let coalescingDeadline = reads.coalescer.until > now ? reads.coalescer.until : nil
        var wake = EarliestDeadline()
        if isWaiting { wake.add(soon) }
        wake.add(coalescingDeadline)
        wake.add(forwards.nextDeadline)
        guard let tip else {
            wake.add(tick)
            return wake.tick
        }
        wake.add(reads.peerWaitDeadline)
        // Coalesced writes do not wake the replica, so wake when the next batch may begin.
        if !status.readsLocally, !hasWindow { wake.add(pipeline.nextWindow) }
        if isSingleNode { wake.add(reads.nextRetry) }
        // Overdue background work was blocked in the last turn. Retry after a tick, unless the blocking event wakes the
        // replica sooner.
        wake.add(nextBackgroundWork(of: tip.executor).map { $0 > now ? $0 : soon })
        if !isSingleNode { wake.add(tick) }
        if diskSpace.isFull || diskSpace.isLogFull {
            wake.add(now.advanced(milliseconds: DiskSpaceMonitor.checkMilliseconds))
        }
        return wake.tick
    }

    /// Returns when the leader's next background work is due.
    private func nextBackgroundWork(of executor: Executor) -> Tick? {
        var due = EarliestDeadline()
        due.add(executor.leases.nextDeadline.map { max($0, background.nextLeaseCheck) })
        due.add(executor.logins.clock.nextDeadline.map { max($0, background.nextLoginCheck) })
        due.add(background.nextWake)
        due.add(background.nextRewrite(on: executor))
        return due.tick
    }

    /// Whether any blocked work needs periodic retries.
    private var isWaiting: Bool {
        corruption != nil || reads.waitingCount > 0 || awaitsLoads || !leaseLists.isEmpty
            // A backlog behind in-flight batches needs no timer: their commit wakes the replica.
            || !backlog.isEmpty && (pipeline.isEmpty || isThrottled)
            || (tip == nil && (!backlog.isEmpty || !forwards.maySend(now: now)))
    }

    /// The kinds of new requests that could only queue behind earlier ones, and so need not wake the replica.
    ///
    /// They accumulate into larger, cheaper batches until the awaited event, or at the latest the next tick.
    package var coalescing: CoalescedRequests {
        if tip == nil ? !forwards.maySend(now: now) : !hasWindow {
            // A sole voter has no ticks, so a coalesced keepalive would wait for a slow disk and its lease could
            // expire.
            return status.readsLocally ? .writes : .everything
        }
        if reads.isAtRoundLimit { return .reads(until: .max) }
        if reads.coalescer.holds(begun: status.readsBegun, now: now) {
            return .reads(until: reads.coalescer.target)
        }
        return .nothing
    }

    /// Whether a completed log save must wake the replica.
    ///
    /// A leader's own save usually finishes before a quorum has the entries. It then commits nothing, and is processed
    /// with the next follower response or heartbeat.
    package var awaitsSaves: Bool {
        // A sole voter has no heartbeats that would wake it later.
        status.readsLocally || saves.holdsMessages || awaitsLoads || saves.isFull
            || node.awaitsSave
    }

    /// Whether followers wait for entries that must first be read from disk.
    private var awaitsLoads: Bool { role.leadership?.deferredReads.isEmpty == false }
}
