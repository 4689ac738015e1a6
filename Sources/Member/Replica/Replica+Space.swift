// Replica+Space.swift: whether this member can accept what a leader sends, and whether it makes progress.
// Belongs here: a follower's log and memory limits. Never here: a leader's limits (Replica+Batch.swift), the effect on
// clients (LeaderWatch.swift).

internal import Raft
internal import Storage

extension Replica {
    /// Whether the log has room for the entries in a message, if there are any, and for what follows from them.
    func hasCapacity(for body: Message.Body) -> Bool {
        guard case .append(_, let entries, let commit) = body else { return true }
        let bytes =
            role.followerState?.bytesNeeded(for: entries, commit: commit)
            ?? FollowerState.byteCount(of: entries)
        guard bytes > 0 else { return true }
        // A leader sends more at every heartbeat, however long this disk stalls.
        guard !saves.isFull, !waitsForPageMemory(),
            log.space.canAccept(ReplicaLimits.preparedBytesMin + bytes)
        else { return false }
        role.followerState?.noteAccepted()
        return true
    }

    /// The leader's log has no longer what this member lacks.
    ///
    /// To fetch a snapshot is to get on, unless the disk is full. A stalled member stays so until it is installed.
    func noteSnapshotOffer(reaching index: LogIndex) {
        guard !status.isStalled else { return }
        role.followerState?.noteSnapshotOffer(reaching: index, isDiskFull: diskSpace.isLocalDiskFull)
    }

    /// Notes whether this member is stalled: it lacks what is committed, and for three election timeouts nothing has
    /// come of it, for there is no room for entries, or the database is damaged.
    ///
    /// One that is only slow, or catches up after a start, gets on.
    func checkForStall() {
        // Without a leader nobody sends again what was refused: that there is room by now would not show.
        guard node.leader != nil else { return stallDetector.reset() }
        var isStalled = false
        if isLeading {
            stallDetector.reset()
        } else {
            let lacksEntries = role.followerState?.lacksEntries(applied: status.applied) ?? false
            isStalled = stallDetector.hasTimedOut(
                isStalled: repair.isStalled || lacksEntries, applied: status.applied, now: now,
                timeout: 3 * settings.electionTimeoutMilliseconds)
        }
        guard isStalled != status.isStalled else { return }
        status.isStalled = isStalled
        guard isStalled else { return }
        for loop in publication.loops { output.post(.stalled, to: loop) }
    }

    /// Looks at this disk, and decides whether what grows the store has to be refused.
    func checkDiskSpace() throws(StorageError) {
        try diskSpace.check(now: now, pages: pages, log: log)
        status.capacity = MemberCapacity(settings.memory, freeDiskBytes: diskSpace.spareBytes)
        if status.isDiskFull != diskSpace.isLocalDiskFull {
            status.isDiskFull = diskSpace.isLocalDiskFull
            output.report(.diskFull(diskSpace.isLocalDiskFull))
        }
        let hasChanged = diskSpace.decide(by: node.membership.voters) { isUnresponsive($0) }
        if hasChanged { background.diskChanged(isFull: diskSpace.isFull) }
    }

    /// Whether a quorum of voters is reachable and has this much free disk space, as far as is known.
    func hasQuorum(withFreeBytes bytes: UInt64) -> Bool {
        let voters = node.membership.voters
        let able = voters.count {
            $0 == node.id || !capacity.lacks(diskBytes: bytes, $0) && !isUnresponsive($0)
        }
        return able > voters.count / 2
    }

    /// Whether a voter has been silent for an election timeout, or nearly two, while this member led.
    private func isUnresponsive(_ voter: MemberID) -> Bool {
        // A new leader has not heard from anybody yet.
        guard let since = role.leadership?.since,
            now.since(since) > settings.electionTimeoutMilliseconds,
            let progress = node.progress(of: voter)
        else { return false }
        return !progress.isActive
    }
}
