// Archiver+Chains.swift: which chain a writer continues, when it starts one, and how it detects other writers.
// Belongs here: those decisions. Never here: comparing a chain with the log (ChainResumption.swift), the order of
// chains (ChainOrder.swift).
// A chain is an unbroken archived log, with bases (full copies of the database). A rollback means that the cluster's
// data was put back from an older copy. A clone is a second cluster, started from a copy with the same backup flags.

internal import Etcd
internal import Member
internal import Raft
internal import Storage

extension Archiver {
    /// How long a chain may have entries that this member lacks before the member assumes a rollback instead of lag.
    private static let aheadMilliseconds: UInt64 = 5000
    private static let conflictCheckMilliseconds: UInt64 = 60_000
    static let releasedReason = "the WAL no longer has the entries that follow the archive"
    private static let divergedReason =
        "the archive has changes that this member lacks: its data directory is an older copy, or a copy of it was "
        + "started with the same backup flags"

    /// Continues the newest chain of this cluster's history or starts a new one; does nothing while it cannot decide.
    func resume(at context: StepContext) throws(ArchiveError) {
        let record = try record()
        guard record.timeline != 0 else { return }
        let chains = try ArchiveChain.list(in: store, timeline: record.timeline, tailOnly: true)
        reportIfMissing(record, among: chains)
        // Ignore chains without a base. If such a chain was started because of a gap, the gap is found again below.
        let heads = chains.heads.filter { !$0.bases.isEmpty }
        var own = heads.filter { $0.writer == settings.member }
        // Chains of older releases do not name their writer, so adopt one only if there is no other such chain.
        let unclaimed = heads.filter { $0.origin?.isOrdered == false }
        if own.isEmpty, unclaimed.count == 1 { own = unclaimed }
        let candidates =
            own.filter { $0.name.text == record.chain }
            + own.filter { $0.name.text != record.chain }
        try continueAge(of: candidates.first, at: context)
        var gap: (revision: Int64, isRollback: Bool)?
        for candidate in candidates {
            guard let end = candidate.end else { continue }
            let resumption = try ChainResumption(
                candidate.name, endingAt: end, state: pages.committedState, log: log)
            switch resumption {
            case .continues(let tail):
                try resume(candidate, with: tail)
                try checkForConflicts(now: context.now)
                return
            case .uncommitted: return
            case .ahead where !context.isSoleVoter:
                // Wait longer for a chain of an older release: other members may share it and be ahead of this member.
                let isShared = settings.member != .nobody && candidate.origin?.isOrdered == false
                let since = context.hasLeader ? chainAheadSince ?? context.now : context.now
                chainAheadSince = since
                guard context.now.since(since) >= (isShared ? 12 : 1) * Self.aheadMilliseconds
                else {
                    return
                }
                gap = gap ?? (end.revision, true)
            case .ahead, .diverged: gap = gap ?? (end.revision, true)
            case .released: gap = gap ?? (end.revision, false)
            }
        }
        // The cluster records which chain it writes. If this member could still continue that chain, yet a chain with
        // other changes has replaced it, then one of the two writers is a clone. Only an operator can tell which.
        var contested: [ChainName] = []
        if gap?.isRollback == true,
            let recorded = chains.first(where: { $0.name.text == record.chain }),
            let end = recorded.end,
            case .continues = try ChainResumption(
                recorded.name, endingAt: end, state: pages.committedState, log: log)
        {
            contested = candidates.map(\.name)
        }
        try startChain(at: context, followsRollback: gap?.isRollback ?? false)
        chain?.contested = contested
        // Record a rollback only if nothing else explains the chain's extra changes. A clone explains them if the chain
        // is contested, or if this process wrote it and shows no sign of a VM revert. Lag explains them if each member
        // writes its own chain and this member is not the sole voter.
        if gap?.isRollback == true, contested.isEmpty, ownEnd == nil || mayBeReverted,
            settings.member == .nobody || context.isSoleVoter
        {
            rollbackSecond = second
        }
        mayBeReverted = false
        guard let gap else { return }
        report(
            .gap(
                after: gap.revision,
                reason: gap.isRollback ? Self.divergedReason : Self.releasedReason))
    }

    /// Reports a gap, once, if the destination has no base of the chain that the cluster has recorded as its own.
    private func reportIfMissing(_ record: ArchiveRecord, among chains: [ArchiveChain]) {
        if settings.member == .nobody, !record.chain.isEmpty, missingChain != record.chain,
            !chains.contains(where: { $0.name.text == record.chain && !$0.bases.isEmpty })
        {
            missingChain = record.chain
            let reason =
                "the cluster wrote the chain \(record.chain) to \(record.location), "
                + "and this member finds no base of it: "
                + "check that the place is mounted, and the same for all members"
            report(.gap(after: nil, reason: reason))
        }
    }

    private func resume(_ found: ArchiveChain, with tail: LogTail) throws(ArchiveError) {
        // A folder may have been deleted, and chains of older releases have no folder for clock jumps.
        for folder in ChainName.folders { try store.createFolder(found.name.path + folder) }
        var opened = OpenChain(tail: tail, jumps: found.jumps)
        // Upload at once: the entries that the chain lacks have already waited in the previous writer's buffer.
        opened.bufferedSince = Tick(milliseconds: 0)
        opened.logBytesSinceBase = found.segments.reduce(0) { min($0 + $1.byteCount, 1 << 60) }
        let newest = found.bases.last
        let reach = newest.flatMap(found.reachableEnd)
        if let newest, reach?.index == tail.end.index,
            let manifest = try found.intactManifest(of: newest, in: store),
            try found.name.hasParts(of: newest, manifest, in: store)
        {
            opened.base = newest
            opened.baseRequests = manifest.baseRequests
        }
        let next = try label(of: tail.end.revision + 1)
        behindSince = next.isExact ? next.second : nil
        opened.mayNeedBase = try record().baseRequests > opened.baseRequests
        chain = opened
        chainAheadSince = nil
        isRetentionDue = true
        unstartedChain = nil
        ownEnd = (found.name, tail.end)
        mayBeReverted = false
        if missingChain == found.name.text { missingChain = nil }
        report(.resumed(found.name, revision: tail.end.revision))
        if let newest, opened.base == nil {
            report(
                .gap(after: (reach ?? newest.end).revision, reason: "a file is missing or corrupt"))
        }
    }

    func startChain(at context: StepContext, followsRollback: Bool) throws(ArchiveError) {
        // Reuse the name after a failure; otherwise each attempt would leave another empty folder.
        let timeline = try record().timeline
        let name = unstartedChain ?? ChainName(timeline: timeline, created: second, nonce: nonce())
        unstartedChain = name
        for folder in [""] + ChainName.folders { try store.createFolder(name.path + folder) }
        try WriterMark(token: token, writer: settings.member.rawValue).write(to: name, in: store)
        let state = pages.committedState
        let end = ArchivePosition(
            index: state.index, hash: state.databaseHash, revision: state.header.revision,
            second: try label(of: state.header.revision).second)
        suspend()
        chain = OpenChain(
            tail: LogTail(chain: name, end: end, cursor: state.logIndex), isClaimed: true,
            followsRollback: followsRollback)
        unstartedChain = nil
        report(.started(name))
    }

    /// Whether the chain still ends where this member left it; checked before each upload.
    ///
    /// `WriterMark` holds the last writer's token. If the token is ours, the check takes at most two store requests.
    ///
    /// - Throws: `missing` if the chain is gone.
    func ownsChain(claiming: Bool) throws(ArchiveError) -> Bool {
        #if SIMULATION
            if ArchiveBug.writerUnchecked.isPlanted { return true }
        #endif
        guard
            let (name, end, isClaimed, hasBase) = chain.map({
                ($0.name, $0.tail.end, $0.isClaimed, $0.base != nil)
            })
        else { return false }
        let mark = try WriterMark.read(of: name, in: store)
        if isClaimed, mark?.token == token {
            // A matching token is not enough: the destination may have been restored from a copy, or this process
            // reverted to a VM snapshot. So also check that the chain still ends with this process's last segment.
            guard let last = chain?.tail.lastSegment?.text else { return true }
            let names = try store.names(from: last, in: name.path + SegmentName.folder)
            guard names.first == last else {
                throw .missing(file: store.location + name.path + SegmentName.folder + last)
            }
            guard names.dropFirst().contains(where: { SegmentName($0) != nil }) else { return true }
            mayBeReverted = true
        }
        let missing = ArchiveError.missing(file: store.location + name.path + WriterMark.name)
        // A missing mark is an error only after this process has written it: chains of older releases have none.
        guard mark != nil || !isClaimed else { throw missing }
        chain?.isClaimed = false
        // Write the token before listing, so that a writer that begins an upload after the listing sees the token.
        if claiming {
            try WriterMark(token: token, writer: settings.member.rawValue).write(
                to: name, in: store)
        }
        let found = try ArchiveChain(name, in: store, tailOnly: true)
        guard !hasBase || !found.bases.isEmpty else { throw missing }
        chain?.isClaimed = claiming
        return found.end.map { ($0.index, $0.hash) == (end.index, end.hash) } ?? true
    }

    /// After an upload, checks for a missing base and for conflicting writers.
    func checkDestination(at context: StepContext) throws(ArchiveError) {
        try checkBase(now: context.now)
        if try mayHaveConflicts(now: context.now), try !checkForConflicts(now: context.now),
            let revision = chain?.tail.end.revision
        {
            try startChain(at: context, followsRollback: true)
            report(.gap(after: revision, reason: Self.divergedReason))
        }
    }

    /// Whether `checkForConflicts` is due; it makes several requests for each chain.
    ///
    /// It is due if the set of chains has changed or the last check was inconclusive. With several chains, it is also
    /// due periodically.
    private func mayHaveConflicts(now: Tick) throws(ArchiveError) -> Bool {
        guard let (names, seen) = chain?.lastConflictCheck else { return true }
        return try ArchiveChain.names(in: store) != names
            || names.count > 1 && now.since(seen) >= Self.conflictCheckMilliseconds
    }

    /// Records whether another writer has a concurrent chain; returns false if a newer chain has replaced our own.
    @discardableResult
    func checkForConflicts(now: Tick) throws(ArchiveError) -> Bool {
        #if SIMULATION
            if ArchiveBug.writerUnchecked.isPlanted { return true }
        #endif
        let chains = try ArchiveChain.names(in: store).map { (name) throws(ArchiveError) in
            let known = chain?.listedEnds.first { $0.name == name }?.index
            return try ArchiveChain(name, in: store, tailOnly: true, from: known)
        }
        chain?.listedEnds = chains.map { ($0.name, $0.segments.last?.end.index) }
        guard let own = chains.first(where: { $0.name == chain?.name }), !own.bases.isEmpty else {
            return true
        }
        // The manifests may not connect this cluster to one that it has replaced, but its recovery record does.
        let replaced = try reading(ConfigRecord.init(storedOn:)).replaces
        let unrelated = chains.unrelatedChains(to: own.name.timeline, by: Ancestry(chains))
            .filter { !replaced.contains($0.name.timeline.idText) }
        let conflicts = (chains.conflictingChains(of: own) + unrelated).map(\.name)
        if !conflicts.isEmpty, chain?.hasConflict == false { report(.conflict(conflicts)) }
        chain?.hasConflict = !conflicts.isEmpty
        let successors = chains.filter { $0.supersedes(own) }
        // Check again after the next upload if another writer may still be active: one that is writing its first base,
        // or the writer of a chain that this chain replaced.
        let isPending = chains.contains { $0.bases.isEmpty && !own.supersedes($0) }
        let isSettled = successors.isEmpty && !isPending && own.origin?.followsRollback != true
        chain?.lastConflictCheck = isSettled ? (chains.map(\.name), now) : nil
        return !successors.contains { $0.name.timeline == own.name.timeline }
    }
}
