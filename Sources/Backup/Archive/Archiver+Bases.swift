// Archiver+Bases.swift: when the archiver uploads a base (a full copy of the database), and when it removes old files.
// Belongs here: that timing, and the age of the archive. Never here: the files of a base (BaseUpload.swift), which
// files are too old (ArchiveRetention.swift).
// The archiver works in short steps. It writes one chain at a time: an unbroken log, together with its bases.

internal import Etcd
internal import Member
internal import Raft
internal import Storage

extension Archiver {
    private static let baseAgeSecondsMax: Int64 = 86_400
    private static let baseRetryMilliseconds: UInt64 = 8000
    private static let removalsPerStep = 8
    /// More than `removalsPerStep`, because failed steps are seconds apart and a full archive blocks all uploads.
    private static let removalsPerFailure = 1000
    private static let rpoIntervalsPerCheck: UInt64 = 10

    // MARK: age

    /// Resumes counting the archive's age from the last value stored in `chain`.
    ///
    /// Retention goes by this age. It is counted on the writer's monotonic clock, and stands still while no writer
    /// runs.
    func continueAge(of chain: ArchiveChain?, at context: StepContext) throws(ArchiveError) {
        guard ageOrigin == nil || chain != nil && chain?.end?.hash != ownEnd?.position.hash else {
            return
        }
        var age: Int64 = 0
        if let chain, let base = chain.bases.last {
            age = try chain.intactManifest(of: base, in: store)?.age ?? 0
        }
        if let chain, let last = chain.segments.last {
            let segment = try ifIntact { () throws(ArchiveError) in
                try chain.contents(of: last, in: store)
            }
            age = max(age, segment?.age ?? 0)
        }
        ageOrigin = (age, context.clocks.monotonic)
    }

    func age(at context: StepContext) -> Int64 {
        ageOrigin.map { $0.age + context.clocks.monotonic - $0.monotonic } ?? 0
    }

    /// The earliest second that a base completed now can restore.
    ///
    /// After a clock jump, either the estimated time or the wall clock may be right, so this takes the later one.
    private func firstRestorableSecond(at context: StepContext) -> Int64 {
        min(max(second, context.clocks.second), 1 << 47) + 1
    }

    // MARK: bases

    /// Periodically checks that the newest base still exists, because log uploads would not reveal its deletion.
    func checkBase(now: Tick) throws(ArchiveError) {
        let last = chain?.baseCheckedAt ?? now
        chain?.baseCheckedAt = last
        guard let name = chain?.name, let base = chain?.base,
            now.since(last) >= Self.rpoIntervalsPerCheck * settings.rpoMilliseconds
        else { return }
        chain?.baseCheckedAt = now
        let listed = ArchiveChain(name: name, bases: [base], segments: [])
        guard let manifest = try listed.intactManifest(of: base, in: store),
            try name.hasParts(of: base, manifest, in: store)
        else {
            throw .missing(
                file: "a file of \(store.location)\(name.path)\(BaseName.folder)\(base.text)")
        }
    }

    /// Starts a base if one is requested or due: a new base shortens restores and lets retention remove older files.
    private func startBaseIfDue(at context: StepContext) throws(ArchiveError) {
        guard let open = chain, open.upload == nil else { return }
        let requests = try record().baseRequests
        let state = pages.committedState
        if let base = open.base {
            let bytesMax = max(
                settings.logBytesPerBaseMin, 2 * Int(state.pageCount) * PageLimits.pageBytes)
            let ageMax = min(settings.retentionSeconds, Self.baseAgeSecondsMax)
            let isRequested = requests > open.baseRequests
            guard
                isRequested || open.logBytesSinceBase >= bytesMax
                    || abs(firstRestorableSecond(at: context) - base.since) >= ageMax
            else { return }
            // If another cluster also writes to this archive, an operator's request for a base chooses this cluster.
            if isRequested, try checkForConflicts(now: context.now), chain?.hasConflict == true {
                try startChain(at: context, followsRollback: true)
                chain?.isConfirmed = true
                return
            }
        }
        var manifest = BaseManifest(
            writer: settings.member.rawValue, isOrdered: true, baseRequests: requests)
        let chains = try ArchiveChain.list(in: store, tailOnly: true)
        manifest.predecessors = try predecessors(among: chains)
        manifest.followsRollback = open.followsRollback
        // Copy the flag from earlier bases, because retention eventually removes the base that first recorded it.
        manifest.isConfirmed =
            open.isConfirmed
            || chains.contains {
                $0.name.timeline == open.name.timeline && $0.origin?.isConfirmed == true
            }
        chain?.upload = BaseUpload(
            in: open.name, at: open.tail.end, state: state, nonce: nonce(), manifest: manifest)
        chain?.logBytesSinceBase = 0
    }

    /// Writes the next file of a base; returns true if more work is ready.
    ///
    /// If the chain already has a base, a failure delays only the new base, not the archiving of the log.
    func attemptBase(at context: StepContext) throws(ArchiveError) -> Bool {
        guard context.now >= nextPartAt else { return false }
        do throws(ArchiveError) {
            return try proceedWithBase(at: context)
        } catch {
            guard chain?.base != nil, !error.isFileError, error != .stopped else { throw error }
            nextPartAt = context.now.advanced(milliseconds: Self.baseRetryMilliseconds)
            report(.baseFailed(error))
            removeAfterFailure(error, at: context)
            return false
        }
    }

    private func proceedWithBase(at context: StepContext) throws(ArchiveError) -> Bool {
        if chain?.base == nil || chain?.mayNeedBase == true { try startBaseIfDue(at: context) }
        chain?.mayNeedBase = false
        guard var upload = chain?.upload else { return false }
        guard !upload.hasAllParts else { return try finish(upload, at: context) }
        let now = context.now
        let byteCount = try upload.copyPart(of: pages, pagesMax: settings.partPages, to: store)
        chain?.upload = upload
        guard let rate = settings.bytesPerSecond else { return true }
        // The wait before this step, up to one poll interval, counts toward the pause that the rate limit requires.
        let start = max(
            nextPartAt.milliseconds,
            now.milliseconds - min(now.milliseconds, settings.pollMilliseconds))
        nextPartAt = Tick(milliseconds: start + UInt64(Int64(byteCount) * 1000 / rate))
        return true
    }

    private func finish(_ upload: BaseUpload, at context: StepContext) throws(ArchiveError) -> Bool
    {
        guard let tail = chain?.tail, tail.cursor >= upload.end.logIndex, tail.isEmpty,
            let timeline = try reading(StoreTimeline.init(storedOn:)),
            timeline.id == tail.chain.timeline
        else { return false }
        // Check the chain first. If the archive's volume was unmounted, the manifest would be written to the empty
        // mount point, and would declare a base complete whose pages are not there.
        guard try ownsChain(claiming: true) else {
            suspend()
            return true
        }
        try writeJumps()
        var upload = upload
        let label = try label(of: upload.end.header.revision)
        let age = age(at: context)
        upload.manifest.parent = timeline.parent
        upload.manifest.parentRevision = timeline.parentRevision
        upload.manifest.age = age
        upload.manifest.rpoMilliseconds = settings.rpoMilliseconds
        upload.manifest.isClockInDoubt = !label.isExact && trustedSecond == nil
        let name = try upload.finish(
            logEnd: tail.end.index, second: label.second, since: firstRestorableSecond(at: context),
            in: store)
        chain?.upload = nil
        chain?.base = name
        ownEnd = (tail.chain, tail.end)
        chain?.baseRequests = upload.manifest.baseRequests
        chain?.followsRollback = false
        chain?.contested = []
        isRetentionDue = true
        report(.wroteBase(revision: name.end.revision, byteCount: upload.byteCount))
        chain?.mayNeedBase = try record().baseRequests > upload.manifest.baseRequests
        try checkForConflicts(now: context.now)
        return true
    }

    // MARK: retention

    /// Removes a few obsolete files and returns whether more remain; a failure postpones the rest until the next base.
    func removeObsoleteFiles() -> Bool {
        guard chain?.base != nil else { return false }
        return remove(count: Self.removalsPerStep, emergency: nil)
    }

    /// Runs retention after a failed write, because the cause may be lack of space.
    func removeAfterFailure(_ error: ArchiveError, at context: StepContext) {
        #if SIMULATION
            if ArchiveBug.fullPlaceNeverPruned.isPlanted { return }
        #endif
        switch error {
        case .full:
            isRetentionDue = pathsToRemove.isEmpty
            _ = remove(count: Self.removalsPerFailure, emergency: (age(at: context), trustedSecond))
        case .unavailable where chain != nil:
            _ = remove(count: Self.removalsPerStep, emergency: nil)
        default: break
        }
    }

    private func remove(count: Int, emergency: (age: Int64, second: Int64?)?) -> Bool {
        do throws(ArchiveError) {
            if isRetentionDue {
                isRetentionDue = false
                pathsToRemove = try obsoletePaths(emergency: emergency).reversed()
            }
            for _ in 0..<count {
                guard let path = pathsToRemove.popLast() else { break }
                chain?.tail.forget(removed: path)
                try store.remove(path)
            }
        } catch {
            pathsToRemove = []
            report(.removalFailed(error))
        }
        return !pathsToRemove.isEmpty
    }

    private func obsoletePaths(emergency: (age: Int64, second: Int64?)?) throws(ArchiveError)
        -> [String]
    {
        let chains = try ArchiveChain.list(
            in: store, timeline: try record().timeline, tailOnly: true)
        let chainsWithBase = chains.filter { !$0.bases.isEmpty }
        // The chain that is being written may have no base yet; in that case use this writer's newest chain with one.
        guard
            let current = chainsWithBase.first(where: { $0.name == chain?.name })
                ?? chainsWithBase.heads.first(where: { $0.writer == settings.member })
        else { return [] }
        let retention = ArchiveRetention(
            retentionSeconds: settings.retentionSeconds, store: store, nowIfFull: emergency)
        return try retention.obsoletePaths(
            behind: current,
            among: chains.filter { $0.name == current.name || $0.name != chain?.name },
            isLive: current.name == chain?.name)
    }
}
