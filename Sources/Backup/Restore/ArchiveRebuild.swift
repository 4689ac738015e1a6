// ArchiveRebuild.swift: rebuilds a database from an archive into a scratch file.
// Belongs here: choosing a base, where replay stops, error messages. Never here: reading the archive (Backup/Archive).

internal import Formatting
internal import Glibc
internal import Member
package import Offline
package import Storage

/// A temporary database in an unlinked file that is freed with this object; confined to its thread.
package final class ArchiveRebuild {
    /// A 256 MiB cache; a smaller database touches only as much memory as its size.
    private static let cachedPages = 65_536

    private let store: any ArchiveStore
    private let file: any DiskFile
    private let descriptor: Int32
    /// Sees the file as of the last `refresh`.
    private let connection: Connection
    /// The hash of the replayed pages, which is the same wherever the same point is rebuilt.
    package private(set) var databaseHash: UInt64 = 0
    var isQuiet = false

    /// - Parameter siblingPath: the scratch file is created next to this path, unless TMPDIR is set.
    package init(from store: any ArchiveStore, beside siblingPath: String) throws(CommandError) {
        let (descriptor, name) = try ScratchFile.create(for: store.location, beside: siblingPath)
        defer { unlink(name) }
        self.store = store
        self.descriptor = descriptor
        file = try withFileErrors(name) { () throws(DiskError) in
            try PosixDisk().open(name, create: false)
        }
        connection = try withStorageErrors(in: siblingPath) { () throws(StorageError) in
            let connection = try Connection(path: name)
            try connection.execute(
                """
                PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; PRAGMA trusted_schema = OFF; \
                PRAGMA cache_size = -32768; PRAGMA temp_store = MEMORY; PRAGMA cell_size_check = ON
                """)
            return connection
        }
    }

    deinit { close(descriptor) }

    /// Rebuilds the database at exactly the target's revision.
    package func run(to target: ArchiveTarget) throws(CommandError) -> PastDatabase {
        // Changes without a revision may follow the target's revision.
        let end = target.second == nil ? target.revision : target.revision + 1
        try withReplay(target.chain, from: target.revision, before: target.second, reaching: end) {
            (replay) throws(ArchiveError) in
            let progress = startProgress(of: replay)
            defer { progress.clear() }
            var leases: [LeaseRow] = []
            while replay.revision < target.revision {
                guard let next = try replay.peek() else {
                    throw .unavailable(
                        "the log of \(store.location) ends at revision \(replay.revision)")
                }
                if next.header.revision > target.revision {
                    leases = try leasesBeforeCut(replay, next, at: target.revision)
                }
                try applyNext(replay, progress)
            }
            while let second = target.second, replay.revision == target.revision,
                let next = try replay.peek(), next.header.revision == target.revision,
                next.second < second
            {
                try applyNext(replay, progress)
            }
            try refresh(replay)
            if replay.revision > target.revision { try cut(to: target.revision, leases: leases) }
            progress.finish(Units.size(UInt64(replay.logBytes)))
        }
        return try PastDatabase(connection, name: store.location, owner: self)
    }

    private func leasesBeforeCut(
        _ replay: ArchiveReplay, _ next: ArchiveReplay.PendingBatch, at revision: Int64
    ) throws(ArchiveError) -> [LeaseRow] {
        guard next.header.compactedRevision <= revision else {
            throw .unavailable(
                "revision \(revision) was compacted in the batch that made it: use \(replay.revision) or "
                    + "\(next.header.compactedRevision)")
        }
        try refresh(replay)
        return try archiving { () throws(StorageError) in
            try LeaseTable(connection: connection).all()
        }
    }

    private func cut(to revision: Int64, leases: [LeaseRow]) throws(ArchiveError) {
        try archiving { () throws(StorageError) in
            try connection.execute("BEGIN IMMEDIATE")
            try HistoryTruncation(connection: connection).run(to: revision, leases: leases)
            try connection.execute("COMMIT")
        }
    }

    /// Replays the revisions after `start`, calling `visit` before any unvisited ones are compacted, and at the end.
    ///
    /// - Parameter visit: receives a reader and the newest revision that it may read.
    package func visit(
        _ chain: ArchiveChain, after start: Int64, through end: Int64,
        _ visit: (KeyReader, Int64) throws(StorageError) -> Void
    ) throws(CommandError) {
        try withReplay(chain, from: start, before: nil, reaching: end) {
            (replay) throws(ArchiveError) in
            let progress = startProgress(of: replay)
            defer { progress.clear() }
            var visitedRevision = start
            func visitCurrent() throws(ArchiveError) {
                progress.clear()
                try refresh(replay)
                visitedRevision = min(replay.revision, end)
                try archiving { () throws(StorageError) in
                    try visit(KeyReader(connection: connection), visitedRevision)
                }
            }
            while replay.revision < end, let next = try replay.peek() {
                if next.header.compactedRevision > visitedRevision,
                    replay.revision > visitedRevision
                {
                    try visitCurrent()
                }
                try applyNext(replay, progress)
            }
            try visitCurrent()
        }
    }

    /// Replays from a base to the next one, or else to the end of the chain, where it also calls `verifyDatabase`.
    ///
    /// - Returns: the last revision that can be restored from the base, and the error that stopped the replay, if any.
    package func verify(
        _ base: BaseName, of chain: ArchiveChain, until next: BaseName?
    ) throws(CommandError) -> (lastRevision: Int64?, fault: String?) {
        defer { store.prefetch([]) }
        var replay: ArchiveReplay?
        do throws(ArchiveError) {
            let loaded = try load(base, of: chain) { $0.index < next?.end.index ?? .max }
            replay = loaded
            let progress = startProgress(of: loaded)
            defer { progress.clear() }
            while !(next.map(loaded.hasPassed) ?? false), try loaded.peek() != nil {
                try applyNext(loaded, progress)
            }
            try refresh(loaded)
        } catch {
            guard error.isFileError else { throw failure(error, after: nil) }
            return (replay?.verifiedRevision, "\(error)")
        }
        if next == nil { try verifyDatabase() }
        return (replay?.revision, nil)
    }

    /// Checks the rebuilt database as a restore does.
    package func verifyDatabase() throws(CommandError) { try image().verify() }

    /// The rebuilt database as a backup file.
    package func image() throws(CommandError) -> MartletImage {
        let input = try InputFile(
            dup(descriptor), of: store.location, reopeningPath: store.location)
        return try MartletImage(input, connection: connection)
    }

    /// Runs `body` on the newest base at or before a revision, falling back to older bases if it cannot be loaded.
    ///
    /// - Parameter end: the revision up to which the log is prefetched.
    private func withReplay(
        _ chain: ArchiveChain, from revision: Int64, before second: Int64?, reaching end: Int64,
        _ body: (ArchiveReplay) throws(ArchiveError) -> Void
    ) throws(CommandError) {
        defer { store.prefetch([]) }
        var bases = chain.bases.filter {
            $0.end.revision < revision || $0.end.revision == revision && $0.since <= second ?? .max
        }
        while let base = bases.popLast() {
            var replay: ArchiveReplay?
            do throws(ArchiveError) {
                let loaded = try load(base, of: chain) { $0.revision < end }
                replay = loaded
                return try body(loaded)
            } catch {
                guard error.isFileError, replay == nil, !bases.isEmpty else {
                    throw failure(error, after: replay?.verifiedRevision)
                }
                Console.warn("martlet: \(error); using an older base")
            }
        }
        throw .refused("\(store.location) has no base at or before revision \(revision)")
    }

    private func load(
        _ base: BaseName, of chain: ArchiveChain,
        prefetchingWhile continues: (ArchivePosition) -> Bool
    ) throws(ArchiveError) -> ArchiveReplay {
        let replay = try ArchiveReplay(
            base, of: chain, in: store, into: file, cachedPages: Self.cachedPages)
        replay.plannedSegments = chain.segments(from: base, while: continues)
        let progress = Progress(
            "reading the base of revision \(base.end.revision)", total: 1000, isQuiet: isQuiet)
        try replay.loadBase { progress.update(UInt64($0 * 1000)) }
        progress.finish()
        return replay
    }

    private func startProgress(of replay: ArchiveReplay) -> Progress {
        Progress(
            "replaying the log", total: UInt64(replay.plannedSegments?.count ?? 0), isQuiet: isQuiet
        )
    }

    private func applyNext(_ replay: ArchiveReplay, _ progress: Progress) throws(ArchiveError) {
        try replay.applyNext()
        let done = replay.segmentsRead
        let total = replay.plannedSegments?.count ?? 0
        progress.update(UInt64(done), "(file \(done) of \(max(done, total)))")
    }

    /// Makes the replayed pages visible to the connection.
    private func refresh(_ replay: ArchiveReplay) throws(ArchiveError) {
        databaseHash = try replay.flush()
        connection.releaseCache()
    }

    private func failure(_ error: ArchiveError, after revision: Int64?) -> CommandError {
        if case .storage(.disk(let cause)) = error {
            return .refused("\(cause). Set TMPDIR to a directory with space for the whole database")
        }
        guard error.isFileError else { return .refused("\(error)") }
        let point =
            revision.map { "The last point before it that can be restored is revision \($0)" }
            ?? "Nothing can be restored from this base"
        return .refused("\(error). \(point); \"martlet backup verify\" lists all such points")
    }
}
