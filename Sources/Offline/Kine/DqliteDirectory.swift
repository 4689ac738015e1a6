// DqliteDirectory.swift: reconstructs the database from the storage directory of a stopped k8s-dqlite.
// Belongs here: checking that it is stopped, choosing a snapshot, replay. Never here: file formats, the tables.
// Source: dqlite, raft/uv.c. The state is the newest snapshot that has both of its files, plus all later entries. The
// files with addresses, certificates and the vote (metadata1, metadata2) are not needed for it.

internal import CChecksum
internal import Etcd
internal import Member
internal import Storage

/// A dqlite directory; its lock file, if it has one, stays locked so that dqlite 1.16.5 and later cannot start on it.
final class DqliteDirectory {
    /// The reconstructed database, the last log entry read, and the cluster's nodes.
    struct State {
        let file: InputFile
        let end: DqliteLog.End
        let members: [DqliteMember]
    }

    let path: String
    private let log: DqliteLog
    /// The complete snapshots, newest first.
    private let snapshots: [DqliteSnapshot]
    private let lock: InputFile?

    private static let lockName = "dqlite-lock"
    /// An upper bound on the number of uncommitted entries in a node's log.
    ///
    /// A leader has one write in flight at a time, and steps down if it takes longer than an election timeout.
    private static let uncommittedEntriesMax: UInt64 = 32

    /// Lists and locks a directory; nil if it has no dqlite files.
    init?(_ path: String, disk: any Disk) throws(CommandError) {
        let names = try refusingOnError { try disk.list(path) }
        self.path = path
        log = DqliteLog(names, in: path)
        let found = names.compactMap { DqliteSnapshot(name: $0, in: path) }
        guard
            !log.isEmpty || !found.isEmpty || names.contains("metadata1")
                || names.contains("metadata2")
        else { return nil }
        lock = names.contains(Self.lockName) ? try InputFile("\(path)/\(Self.lockName)") : nil
        // A crash can leave a snapshot with a missing or empty file; ignore such snapshots.
        var snapshots: [DqliteSnapshot] = []
        for snapshot in found where names.contains("\(snapshot.name).meta") {
            let files = [try InputFile(snapshot.path), try InputFile("\(snapshot.path).meta")]
            if files.allSatisfy({ $0.byteCount > 0 }) { snapshots.append(snapshot) }
        }
        self.snapshots = snapshots.sorted { DqliteSnapshot.isOlder($1, $0) }
        try checkStopped()
    }

    /// Throws if a server is running, as shown by its lock (dqlite 1.16.5 and later) or by segments open for writing.
    private func checkStopped() throws(CommandError) {
        var isUsed = lock?.lockShared() == false
        for path in log.openPaths where !isUsed {
            isUsed = try InputFile(path).isOpenForWriting
        }
        guard !isUsed else {
            throw .refused("\(path) is in use: stop k8s-dqlite first")
        }
    }

    /// Finds the end of the log without reconstructing the database.
    func end() throws(CommandError) -> DqliteLog.End {
        let newest = snapshots.first.map { ($0.index, $0.term) } ?? (0, 0)
        return try log.read(after: newest) { _, _ in }
    }

    /// Summarizes the log's entries, including any that remain from before the newest snapshot.
    func outline() throws(CommandError) -> EtcdLogOutline {
        let newest = snapshots.first.map { ($0.index, $0.term) } ?? (0, 0)
        var outline = EtcdLogOutline.empty
        // A node that received a snapshot starts its log after that snapshot.
        try appendEntries(after: ((log.firstContiguousIndex ?? newest.0 + 1) - 1, 0), in: &outline)
        if outline.last < newest.0 {
            outline.append(index: newest.0, term: newest.1, checksum: nil)
            try appendEntries(after: newest, in: &outline)
        }
        outline.committed = max(
            newest.0, outline.last - min(outline.last, Self.uncommittedEntriesMax))
        return outline
    }

    private func appendEntries(
        after index: (UInt64, UInt64), in outline: inout EtcdLogOutline
    ) throws(CommandError) {
        _ = try log.read(after: index) { (entry, file) throws(CommandError) in
            var sum: UInt32 = 0
            try file.forEachChunk(
                from: entry.offset, upTo: entry.offset + UInt64(entry.byteCount)
            ) { chunk, _ in sum = martlet_crc32c(sum, chunk.baseAddress, chunk.count) }
            // A barrier's payload is uninitialized memory of the leader, so it is not compared.
            let isBarrier = entry.type == DqliteEntry.barrier
            outline.append(index: entry.index, term: entry.term, checksum: isBarrier ? nil : sum)
        }
    }

    /// Reconstructs the database from the newest usable snapshot and the log.
    ///
    /// - Parameters:
    ///   - siblingPath: the scratch database is created next to this path.
    ///   - revision: if set, the result is a state that contains this revision uncompacted.
    func reconstruct(
        beside siblingPath: String, through revision: Int64? = nil
    ) throws(CommandError) -> State {
        var corruptSnapshots: [String] = []
        var oldest: Int64 = 0
        for snapshot in snapshots {
            let database = try ScratchFile(for: path, beside: siblingPath)
            do throws(CommandError) {
                try snapshot.decompress(into: database, beside: siblingPath)
            } catch .corrupt(let file, let reason) {
                corruptSnapshots.append("\(file): \(reason)")
                continue
            }
            if let revision {
                let state = try KineRows.revisions(in: database.reader())
                oldest = state.compacted
                guard oldest <= revision else { continue }
                // Without closed segments, the open segments continue the newest snapshot, not this older one.
                guard
                    state.last >= revision || snapshot.index == snapshots[0].index
                        || log.firstContiguousIndex != nil
                else {
                    throw .refused(
                        "revision \(revision) is no longer in \(path): the log before its newest snapshot is missing"
                    )
                }
            }
            return try replay(on: database, snapshot, corruptSnapshots, through: revision)
        }
        if let revision, oldest > revision, log.firstContiguousIndex != 1 {
            throw .refused(
                "revision \(revision) is no longer in \(path): the oldest available revision is \(oldest)"
            )
        }
        guard log.firstIndex == 1, !log.isEmpty else {
            let missing =
                log.isEmpty
                ? "there is no log" : "the log begins with entry \(log.firstIndex)"
            throw .corrupt(
                file: path,
                reason: (corruptSnapshots + ["\(missing), and no intact snapshot"]).joined(
                    separator: ". "))
        }
        return try replay(
            on: ScratchFile(for: path, beside: siblingPath), nil, corruptSnapshots,
            through: revision)
    }

    private func replay(
        on database: ScratchFile, _ snapshot: DqliteSnapshot?, _ corruptSnapshots: [String],
        through revision: Int64?
    ) throws(CommandError) -> State {
        func isReached() throws(CommandError) -> Bool {
            guard let revision else { return false }
            return try KineRows.revisions(in: database.reader()).last >= revision
        }
        var isComplete = try isReached()
        let replay = DqliteReplay(on: database)
        var members: [DqliteMember]?
        var end = try log.read(after: (snapshot?.index ?? 0, snapshot?.term ?? 0)) {
            (entry, file) throws(CommandError) in
            switch entry.type {
            case DqliteEntry.command where isComplete: break
            case DqliteEntry.command:
                try replay.apply(entry, in: file)
                isComplete = try isReached()
            case DqliteEntry.configuration:
                members =
                    DqliteMember.list(
                        in: try file.bytes(
                            at: entry.offset, min(entry.byteCount, DqliteMember.listBytesMax)))
                    ?? members
            default: break
            }
        }
        if let newest = snapshots.first, !corruptSnapshots.isEmpty {
            if end.index < newest.index {
                end.corruption.losses = corruptSnapshots + end.corruption.losses
            } else {
                end.corruption.notes += corruptSnapshots.map {
                    "\($0). Used the state before it and replayed the log from there"
                }
            }
        }
        // Corruption after the requested revision does not matter.
        if isComplete { end.corruption = KineCorruption() }
        if !isComplete, let note = log.missingTailWarning(after: snapshots.first?.index ?? 0) {
            end.corruption.notes.append("\(path): \(note)")
        }
        if members == nil, let snapshot {
            do throws(CommandError) {
                members = try snapshot.members()
            } catch {
                end.corruption.notes.append("\(error). It only lists the old cluster's nodes")
            }
        }
        return State(file: try database.intoInputFile(), end: end, members: members ?? [])
    }
}
