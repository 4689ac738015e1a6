// Replica+Space.swift: whether this member can accept what a leader sends, and whether it makes progress.
// Belongs here: a follower's log and memory limits. Never here: a leader's limits (Replica+Batch.swift), the effect on
// clients (LeaderRequirement.swift).

internal import Raft
internal import Storage

extension Replica {
    /// Returns whether the log and memory have space for a message's entries; always true unless it is an append.
    func hasCapacity(for body: Message.Body) -> Bool {
        guard case .append(_, let entries, let commit) = body else { return true }
        let bytes =
            role.followerState?.bytesNeeded(for: entries, commit: commit)
            ?? FollowerState.byteCount(of: entries)
        guard bytes > 0 else { return true }
        // Refuse entries while the disk is behind, or they would pile up: the leader sends more at every heartbeat.
        guard !saves.isFull, !waitsForPageMemory(),
            log.space.canAccept(ReplicaLimits.logReserveBytes + bytes)
        else { return false }
        role.followerState?.noteAccepted()
        return true
    }

    /// Handles a snapshot offer: the leader's log no longer has the entries that this member needs.
    ///
    /// Fetching a snapshot counts as progress unless the disk is full. But if `checkForStall` has already marked this
    /// member as stalled, the mark stays until the snapshot is installed.
    func noteSnapshotOffer(reaching index: LogIndex) {
        guard !status.isStalled else { return }
        role.followerState?.noteSnapshotOffer(
            reaching: index, isDiskFull: diskSpace.isLocalDiskFull)
    }

    /// Marks this member as stalled if it lacks committed entries and has applied none for three election timeouts.
    ///
    /// The cause is a corrupt database, or entries refused for lack of memory or space or because the disk is behind.
    /// A member that still applies entries, however slowly, is not stalled.
    func checkForStall() {
        // Time without a leader does not count: nobody resends the refused entries then, so this member cannot notice
        // that it has space again. Only the timer is reset; `status.isStalled` keeps its value.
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

    /// Checks free disk space, and decides whether requests that grow the store must be refused.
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

    /// Returns whether this leader has not heard from a voter for one to two election timeouts.
    private func isUnresponsive(_ voter: MemberID) -> Bool {
        // A new leader has not had time to hear from its followers.
        guard let since = role.leadership?.since,
            now.since(since) > settings.electionTimeoutMilliseconds,
            let progress = node.progress(of: voter)
        else { return false }
        return !progress.isActive
    }
}
