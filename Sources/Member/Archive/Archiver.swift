// Archiver.swift: continuous backup: decides what is written to the archive next.
// Belongs here: resuming, gaps, and when segments, bases and removals are due. Never here: threads, clocks and retries
// (Server/Backup, the simulator), files (LogTail.swift, BaseUpload.swift).
// Source: Documentation/Archive.md. It reads only what is committed, and the replica never waits for it.

internal import Etcd
internal import Raft
package import Storage

/// How an archive is written.
package struct ArchiverSettings: Sendable {
    /// The recovery point objective.
    package var rpoMilliseconds: UInt64
    package var retentionSeconds: Int64
    /// How fast a base is written; nil for no limit.
    package var bytesPerSecond: Int64?
    // Lower in tests and in the simulator only.
    var segmentBytes = 4 << 20
    var partPages = ArchivePart.pagesMax
    /// Less log than this never makes a base due.
    var logBytesPerBaseMin = 256 << 20

    package init(rpoMilliseconds: UInt64, retentionSeconds: Int64, bytesPerSecond: Int64? = nil) {
        (self.rpoMilliseconds, self.retentionSeconds) = (rpoMilliseconds, retentionSeconds)
        self.bytesPerSecond = bytesPerSecond
    }

    /// How often the log is looked at.
    package var pollMilliseconds: UInt64 { min(max(1, rpoMilliseconds / 10), 1000) }
    /// How long a change is buffered; the rest of the objective is for noticing it and for the upload.
    var bufferMilliseconds: UInt64 { rpoMilliseconds * 6 / 10 }
}

/// What an operator should know.
package enum ArchiveEvent: Equatable {
    case resumed(ChainName, revision: Int64)
    case started(ChainName)
    /// Revisions after this one cannot be restored until the next base is complete.
    case gap(after: Int64, reason: String)
    case wroteSegment(revision: Int64, byteCount: Int)
    case wroteBase(revision: Int64, byteCount: Int)
    case removalFailed(ArchiveError)
}

/// Writes a member's committed changes to an archive; confined to one thread.
package final class Archiver {
    /// How long a chain may be ahead of this member before that counts as a rollback.
    private static let aheadMilliseconds: UInt64 = 5000
    private static let baseAgeSecondsMax: Int64 = 86_400
    private static let removalsPerStep = 8
    private static let objectivesPerCheck: UInt64 = 10

    private let settings: ArchiverSettings
    private let store: any ArchiveStore
    private let pages: PageStore
    private let log: LogStore
    private let reader: LoopStore
    private let report: (ArchiveEvent) -> Void
    private var generator: SeededGenerator
    private var tail: LogTail?
    private var upload: BaseUpload?
    /// The newest usable base of the chain.
    private var base: BaseName?
    private var baseCheckedAt: Tick?
    private var logBytesSinceBase = 0
    private var bufferedSince: Tick?
    private var aheadSince: Tick?
    private var nextPart = Tick(milliseconds: 0)
    private var isRetentionDue = false
    /// Paths to remove, with the next one last.
    private var obsolete: [String] = []
    /// When all that was committed could last be restored; nil if not since this member's turn began.
    package private(set) var completeAt: Tick?

    package init(
        _ settings: ArchiverSettings, store: any ArchiveStore, pages: PageStore, log: LogStore,
        seed: UInt64, report: @escaping (ArchiveEvent) -> Void
    ) {
        (self.settings, self.store, self.pages, self.log) = (settings, store, pages, log)
        self.report = report
        reader = LoopStore(pages: pages) { _ in }
        generator = SeededGenerator(seed: seed)
    }

    /// The oldest entry that the log should keep: all of them until the chain's end is known.
    package var firstNeededIndex: UInt64 {
        tail.map { $0.end.index - min($0.end.index, 1) } ?? 0
    }

    /// Forgets the chain, because another member writes it now.
    package func suspend() {
        (tail, upload, bufferedSince, aheadSince, completeAt) = (nil, nil, nil, nil, nil)
        obsolete = []
    }

    /// Does a bounded piece of work, also after an error; true if there is more to do at once.
    ///
    /// - Parameters:
    ///   - clock: seconds since 1970.
    ///   - isLast: whether the member stops, so that only the buffered log is written, at once.
    package func step(now: Tick, clock: Int64, isLast: Bool = false) throws(ArchiveError) -> Bool {
        do throws(ArchiveError) {
            if tail == nil, !isLast { try resume(now: now, clock: clock) }
            guard tail != nil else { return false }
            let hasMoreLog = try archiveLog(now: now, clock: clock, isUrgent: isLast)
            guard !isLast, tail != nil else { return hasMoreLog }
            return try proceedWithBase(now: now, clock: clock) || removeSome(clock: clock)
                || hasMoreLog
        } catch .missing(let file) {
            if let tail { report(.gap(after: tail.end.revision, reason: "\(file) was removed")) }
            suspend()
            throw .missing(file: file)
        }
    }

    // MARK: chains

    private func resume(now: Tick, clock: Int64) throws(ArchiveError) {
        guard let timeline = try timeline() else { return }
        let chains = try ArchiveChain.list(in: store, timeline: timeline.id, isTailEnough: true)
        var gap: ArchiveEvent?
        for chain in chains {
            guard let end = chain.end else { continue }
            let reason: String
            switch try ChainResumption(
                chain.name, endingAt: end, state: pages.committedState, log: log)
            {
            case .continues(let found):
                if let gap { report(gap) }
                return resume(chain, with: found)
            case .uncommitted where gap == nil: return
            case .ahead where gap == nil:
                let since = aheadSince ?? now
                aheadSince = since
                guard now.since(since) >= Self.aheadMilliseconds else { return }
                reason = "the archive is ahead of this member: its data directory is an older copy"
            case .released: reason = Self.releasedReason
            case .diverged, .ahead, .uncommitted:
                reason = "the archive has other changes: the data directory was an older copy"
            }
            gap = gap ?? .gap(after: end.revision, reason: reason)
        }
        try startChain(of: timeline, clock: clock)
        if let gap { report(gap) }
    }

    private static let releasedReason = "the WAL no longer has the entries that follow the archive"

    private func resume(_ chain: ArchiveChain, with found: LogTail) {
        (tail, aheadSince, isRetentionDue) = (found, nil, true)
        // What the chain lacks has waited already, with the member that wrote it before.
        bufferedSince = Tick(milliseconds: 0)
        let newest = chain.bases.last
        let reach = newest.flatMap(chain.reach)
        base = reach?.index == found.end.index ? newest : nil
        logBytesSinceBase = chain.segments.reduce(0) { min($0 + $1.byteCount, 1 << 60) }
        report(.resumed(chain.name, revision: found.end.revision))
        if let newest, base == nil {
            report(.gap(after: (reach ?? newest.end).revision, reason: "a log file is missing"))
        }
    }

    private func startChain(of timeline: StoreTimeline, clock: Int64) throws(ArchiveError) {
        let name = ChainName(timeline: timeline.id, created: clock, nonce: nonce())
        for folder in [""] + ChainName.folders { try store.createFolder(name.path + folder) }
        let state = pages.committedState
        let end = ArchivePosition(
            index: state.index, hash: state.databaseHash, revision: state.header.revision,
            second: try second(of: state.header.revision) ?? clock)
        suspend()
        (tail, base) = (LogTail(chain: name, end: end, cursor: state.index), nil)
        report(.started(name))
    }

    // MARK: the log

    /// Buffers new entries, and writes them if that is due; true if more are waiting.
    private func archiveLog(now: Tick, clock: Int64, isUrgent: Bool) throws(ArchiveError) -> Bool {
        var committed = pages.committedState.index
        #if SIMULATION
            if ServerBug.archivesUncommitted.isPlanted { committed = log.lastIndex }
        #endif
        let isUnbroken = try tail?.collect(
            from: log, through: committed, bytesMax: settings.segmentBytes, clock: clock)
        guard var current = tail else { return false }
        let isFull = current.isFull(bytesMax: settings.segmentBytes)
        if !current.isEmpty {
            let since = bufferedSince ?? now
            bufferedSince = since
            let isAwaited = isUrgent || isUnbroken == false || upload?.hasAllParts == true
            guard isFull || isAwaited || now.since(since) >= settings.bufferMilliseconds else {
                return false
            }
            let byteCount = try current.write(to: store, times: reader, clock: clock)
            (tail, bufferedSince) = (current, nil)
            logBytesSinceBase += byteCount
            report(.wroteSegment(revision: current.end.revision, byteCount: byteCount))
            startBaseIfDue(clock: clock)
            if !isUrgent { try checkBase(of: current.chain, now: now) }
        }
        if isUnbroken == false, !isUrgent, let timeline = try timeline() {
            try startChain(of: timeline, clock: clock)
            report(.gap(after: current.end.revision, reason: Self.releasedReason))
        } else if current.cursor >= committed, base != nil {
            completeAt = now
        }
        return isFull
    }

    // MARK: bases

    /// Reads the newest manifest now and then: a bucket takes uploads although somebody has emptied it.
    private func checkBase(of chain: ChainName, now: Tick) throws(ArchiveError) {
        let last = baseCheckedAt ?? now
        baseCheckedAt = last
        guard let base, now.since(last) >= Self.objectivesPerCheck * settings.rpoMilliseconds else {
            return
        }
        baseCheckedAt = now
        _ = try store.read(chain.path + BaseName.folder + base.text)
    }

    /// A base bounds the time of a restore, and lets retention remove what is before it.
    private func startBaseIfDue(clock: Int64) {
        guard upload == nil, let tail else { return }
        let state = pages.committedState
        if let base {
            let bytesMax = max(
                settings.logBytesPerBaseMin, 2 * Int(state.pageCount) * PageLimits.pageBytes)
            let ageMax = min(settings.retentionSeconds, Self.baseAgeSecondsMax)
            guard logBytesSinceBase >= bytesMax || abs(clock - base.since) >= ageMax else { return }
        }
        upload = BaseUpload(in: tail.chain, at: tail.end, state: state, nonce: nonce())
        logBytesSinceBase = 0
    }

    /// Writes the next file of a base; true if there is more to do at once.
    private func proceedWithBase(now: Tick, clock: Int64) throws(ArchiveError) -> Bool {
        if base == nil { startBaseIfDue(clock: clock) }
        guard var current = upload, let tail else { return false }
        guard current.hasAllParts else {
            guard now >= nextPart else { return false }
            let byteCount = try current.copyPart(of: pages, pagesMax: settings.partPages, to: store)
            upload = current
            guard let rate = settings.bytesPerSecond else { return true }
            // Time that was spent waiting for the next poll counts, up to one poll.
            let start = max(
                nextPart.milliseconds,
                now.milliseconds - min(now.milliseconds, settings.pollMilliseconds))
            nextPart = Tick(milliseconds: start + UInt64(Int64(byteCount) * 1000 / rate))
            return true
        }
        guard tail.cursor >= current.end.index, tail.isEmpty, let timeline = try timeline() else {
            return false
        }
        let name = try current.finish(
            logEnd: tail.end.index, second: try second(of: current.end.header.revision) ?? clock,
            clock: clock, timeline: timeline, in: store)
        (upload, base, isRetentionDue) = (nil, name, true)
        report(.wroteBase(revision: name.end.revision, byteCount: current.byteCount))
        return true
    }

    // MARK: retention

    /// Removes a few obsolete files; true if there are more, which after a failure wait for the next base.
    private func removeSome(clock: Int64) -> Bool {
        guard let tail, base != nil else { return false }
        do throws(ArchiveError) {
            if isRetentionDue {
                isRetentionDue = false
                var chains = try ArchiveChain.list(
                    in: store, timeline: tail.chain.timeline, isTailEnough: true)
                chains =
                    chains.filter { $0.name == tail.chain }
                    + chains.filter { $0.name != tail.chain }
                obsolete = try ArchiveRetention.obsoletePaths(
                    among: chains, keepingSeconds: settings.retentionSeconds, now: clock, in: store
                ).reversed()
            }
            for _ in 0..<Self.removalsPerStep {
                guard let path = obsolete.popLast() else { break }
                try store.remove(path)
            }
        } catch {
            obsolete = []
            report(.removalFailed(error))
        }
        return !obsolete.isEmpty
    }

    // MARK: the local database

    private func nonce() -> UInt32 { UInt32(truncatingIfNeeded: generator.next()) }

    private func timeline() throws(ArchiveError) -> StoreTimeline? {
        guard pages.committedState.pageCount > 0 else { return nil }
        return try archiving { () throws(StorageError) in
            try reader.read { (keys, _) throws(StorageError) in
                try StoreTimeline(storedOn: keys.connection)
            }
        }
    }

    private func second(of revision: Int64) throws(ArchiveError) -> Int64? {
        try archiving { () throws(StorageError) in
            try reader.read { (keys, _) throws(StorageError) in
                try RevisionTimes(connection: keys.connection).second(of: revision)
            }
        }
    }
}
