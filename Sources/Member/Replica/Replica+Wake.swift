// Replica+Wake.swift: when the replica has to work next, and what may wait until then.
// Belongs here: times and what is gathered. Never here: the work (Replica.swift).
// Source: Architecture.md, "The write path", 3 and 4: requests that come together leave together.

internal import Raft
internal import Storage
internal import Synchronization

extension Replica {
    /// Ends a turn; true if it took so long that the other members have to be heard before the next one.
    ///
    /// - Parameter now: the time at its end; all else in the turn went by the time at its beginning.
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

    /// When `turn` has to be called next even if nothing comes in; nil for never.
    package var nextWake: Tick? {
        guard failure == nil else { return nil }
        let soon = now.advanced(milliseconds: settings.tickMilliseconds)
        let tick = ticks.due(after: node.ticksUntilDue)
        // What gathers may be waiting outside still.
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
        // What gathers meanwhile wakes nobody. Behind that moment there is a window.
        if !status.readsLocally, !hasWindow { wake.add(inFlight.nextWindow) }
        if isSingleNode { wake.add(reads.nextRetry) }
        // What was due in the last turn already could not be begun: a batch has to wait. What it waits for wakes the
        // replica, or time does.
        wake.add(nextBackgroundWork(of: tip.executor).map { $0 > now ? $0 : soon })
        if !isSingleNode { wake.add(tick) }
        if diskSpace.isFull || diskSpace.isLogFull {
            wake.add(now.advanced(milliseconds: DiskSpaceMonitor.checkMilliseconds))
        }
        return wake.tick
    }

    /// When the leader has something to do that nobody asks for.
    private func nextBackgroundWork(of executor: Executor) -> Tick? {
        var due = EarliestDeadline()
        due.add(executor.leases.nextDeadline.map { max($0, background.nextLeaseCheck) })
        due.add(executor.logins.clock.nextDeadline.map { max($0, background.nextLoginCheck) })
        due.add(background.nextWake)
        due.add(background.nextRewrite(on: executor))
        return due.tick
    }

    /// Whether anything waits to be tried again from time to time.
    private var isWaiting: Bool {
        corruption != nil || reads.waitingCount > 0 || awaitsLoads || !leaseLists.isEmpty
            // What is in flight wakes the replica by its commit.
            || !backlog.isEmpty && (inFlight.isEmpty || isThrottled)
            || (tip == nil && (!backlog.isEmpty || !forwards.maySend(now: now)))
    }

    /// Which requests that come now can only wait for those before them.
    ///
    /// They then gather: larger batches cost less. What they wait for, or at the latest the next tick, wakes
    /// the replica.
    package var coalescing: CoalescedRequests {
        if tip == nil ? !forwards.maySend(now: now) : !hasWindow {
            // A sole voter has no ticks: who keeps a lease alive would wait for a slow disk, and lose it.
            return status.readsLocally ? .writes : .everything
        }
        if reads.isAtRoundLimit { return .reads(until: .max) }
        if reads.coalescer.holds(begun: status.readsBegun, now: now) {
            return .reads(until: reads.coalescer.target)
        }
        return .nothing
    }

    /// Whether the end of a save has to wake the replica.
    ///
    /// A leader's own disk is mostly done before enough others have the entries. Then nothing follows from it until
    /// one of them answers, and it is noted together with that, or at the next heartbeat.
    package var awaitsSaves: Bool {
        // A sole voter has no heartbeats.
        status.readsLocally || saves.holdsMessages || awaitsLoads || saves.isFull
            || node.awaitsSave
    }

    /// Whether members wait for entries that have to be read for them.
    private var awaitsLoads: Bool { role.leadership?.deferredReads.isEmpty == false }
}
