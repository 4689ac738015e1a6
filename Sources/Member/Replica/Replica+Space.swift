// Replica+Space.swift: whether this member can accept what a leader sends, and whether it makes progress.
// Belongs here: a follower's log and memory limits. Never here: a leader's limits (Replica+Batch.swift), the effect on
// clients (LeaderWatch.swift).

internal import Raft
internal import Storage

extension Replica {
    /// Whether the log has room for the entries in a message, if there are any, and for what follows from them.
    func hasRoom(for body: Message.Body) -> Bool {
        guard case .append(_, let entries, let commit) = body else { return true }
        let bytes =
            part.following?.ask(for: entries, commit: commit)
            ?? FollowerState.byteCount(of: entries)
        guard bytes > 0 else { return true }
        // A leader sends more at every heartbeat, however long this disk stalls.
        guard !saves.isFull, !waitsForPageMemory(),
            log.space.takes(ReplicaLimits.preparedBytesMin + bytes)
        else { return false }
        part.following?.taken()
        return true
    }

    /// The leader's log has no longer what this member lacks.
    ///
    /// To fetch a snapshot is to get on, unless the disk is full. A stalled member stays so until it is installed.
    func noteOffer(reaching index: LogIndex) {
        guard !status.standsStill else { return }
        part.following?.offered(reaching: index, isDiskFull: diskRoom.isShort)
    }

    /// Notes whether this member is stalled: it lacks what is committed, and for three election timeouts nothing has
    /// come of it, for there is no room for entries, or the database is damaged.
    ///
    /// One that is only slow, or catches up after a start, gets on.
    func lookForStandstill() {
        // Without a leader nobody sends again what was refused: that there is room by now would not show.
        guard node.leader != nil else { return standstill.end() }
        var standsStill = false
        if isLeading {
            standstill.end()
        } else {
            let lacksEntries = part.following?.lacksEntries(applied: status.applied) ?? false
            standsStill = standstill.lasts(
                isStalled: repair.isStalled || lacksEntries, applied: status.applied, now: now,
                patience: 3 * settings.electionTimeoutMilliseconds)
        }
        guard standsStill != status.standsStill else { return }
        status.standsStill = standsStill
        guard standsStill else { return }
        for loop in publication.loops { output.post(.standsStill, to: loop) }
    }

    /// Looks at this disk, and decides whether what grows the store has to be refused.
    func lookAtDisk() throws(StorageError) {
        try diskRoom.look(now: now, pages: pages, log: log)
        status.capacity = MemberCapacity(settings.memory, freeDiskBytes: diskRoom.spareBytes)
        if status.isDiskFull != diskRoom.isShort {
            status.isDiskFull = diskRoom.isShort
            output.report(.diskFull(diskRoom.isShort))
        }
        let isNews = diskRoom.decide(by: node.membership.voters) { isAway($0) }
        if isNews { background.diskChanged(isFull: diskRoom.isFull) }
    }

    /// Whether a quorum of voters is reachable and has this much free disk space, as far as is known.
    func hasQuorum(withFreeBytes bytes: UInt64) -> Bool {
        let voters = node.membership.voters
        let able = voters.count {
            $0 == node.id || !capacity.lacks(diskBytes: bytes, $0) && !isAway($0)
        }
        return able > voters.count / 2
    }

    /// Whether a voter has been silent for an election timeout, or nearly two, while this member led.
    private func isAway(_ voter: MemberID) -> Bool {
        // A new leader has not heard from anybody yet.
        guard let since = part.leadership?.since,
            now.since(since) > settings.electionTimeoutMilliseconds,
            let progress = node.progress(of: voter)
        else { return false }
        return !progress.isActive
    }
}
