// BackupWriter.swift: one full backup: the pages of one committed state in a file, read back and checked.
// Belongs here: the copy, its pace, what becomes of the file. Never here: when (BackupScheduler).
// Source: Backup.md, "Scheduled backups"; the file is what Maintenance.Snapshot would send (Rules.md M8).

internal import Bolt
internal import Etcd
internal import Machine
internal import Member
internal import Offline
internal import Storage

/// Why a backup was not made.
enum BackupError: Error, CustomStringConvertible {
    case storage(StorageError)
    case output(CommandError)
    /// `foreign`: how many backups of other clusters lie there, which this one does not remove.
    case noSpace(directory: String, needed: UInt64, free: UInt64, foreign: Int)
    /// The pages it pins take too much memory: the disk is too slow for how much is written.
    case tooSlow
    /// The member stops.
    case stopped

    var description: String {
        switch self {
        case .storage(let error): "\(error)"
        case .output(let error): "\(error)"
        case .noSpace(let directory, let needed, let free, let foreign):
            """
            \(directory) has \(free) bytes free, \(needed) are needed: lower --martlet-backup-keep, or move the \
            backups to a larger, dedicated disk\(Self.hint(forForeignBackups: foreign))
            """
        case .tooSlow:
            """
            the backup was written too slowly for the database's write rate: check that the disk responds, raise \
            --martlet-backup-bytes-per-second or the memory limit, or use a faster disk
            """
        case .stopped: "the member is stopping"
        }
    }

    private static func hint(forForeignBackups count: Int) -> String {
        guard count > 0 else { return "" }
        return """
            . \(count) of the backups there belong to other clusters, or to this cluster before a restore or \
            recovery, and are never removed automatically: move away those that you do not need
            """
    }
}

/// Writes backups into a directory; confined to the scheduler's thread.
struct BackupWriter {
    let pages: PageStore
    let directory: String
    /// Where the store is, which must not run out of space.
    let dataDirectory: String
    let identity: Identity
    let bytesPerSecond: Int64?
    var disk: any Disk = PosixDisk()
    /// Given when the member stops.
    let stopping: StopSignal
    /// Page versions in memory above which `bytesPerSecond` does not count: the longer the copy takes, the more there
    /// are, and at four times as many it is given up.
    var pacedOverlayBytesMax: Int?

    private static let pagesPerChunk = 256
    /// Left free on a disk of the backups' own.
    static let reserveBytes: UInt64 = 16 << 20
    /// Left free on the store's own disk, where writes are refused once it is full.
    ///
    /// The log that stays for members that are behind takes 256 MiB, pages that no checkpoint has written yet
    /// 160 MiB, a segment 64 MiB.
    static let storeReserveBytes: UInt64 = 512 << 20

    /// What was written.
    struct Report {
        let name: BackupName
        let byteCount: UInt64
    }

    /// Pages in a file that is not verified yet, and has no name.
    struct Copy {
        let name: BackupName
        let output: OutputFile
        let byteCount: UInt64
    }

    /// Makes one backup, durable and verified when it returns.
    ///
    /// - Parameter onProgress: see `copyState`.
    func write(onProgress: (SnapshotReader) -> Void = { _ in }) throws(BackupError) -> Report {
        try finish(try copyState(onProgress: onProgress))
    }

    /// Reads a copy back, checks it, and gives it its name.
    func finish(_ copy: Copy) throws(BackupError) -> Report {
        try withOutputErrors { () throws(CommandError) in
            try copy.output.finish(byteCount: copy.byteCount, proceed: throwIfStopping) {
                (path) throws(CommandError) in
                let file = try SnapshotFile(path: path)
                try file.checkIntegrity(isQuiet: true, proceed: throwIfStopping)
                try MartletImage(file.file).verify(until: stopping)
            }
        }
        return Report(name: copy.name, byteCount: copy.byteCount + 32)
    }

    /// Copies the committed state, which is pinned until this returns and no longer: checking takes its time.
    ///
    /// - Parameter onProgress: gets what pins the state, at first and before each write: any of them may last for
    ///   good, and only others can take the state back then.
    func copyState(
        onProgress: (SnapshotReader) -> Void = { _ in }
    ) throws(BackupError) -> Copy {
        let source = try withStorageErrors { () throws(StorageError) in try pages.openPlainSnapshot() }
        onProgress(source)
        while try !withStorageErrors({ () throws(StorageError) in try source.measure() }) {
            guard !stopping.isTriggered else { throw .stopped }
            guard !source.isTooOld() else { throw .tooSlow }
            onProgress(source)
        }
        try checkSpace(for: source.totalBytes)
        let name = try currentName(revision: source.state.header.revision)
        let output = try withOutputErrors { () throws(CommandError) in
            try OutputFile(
                "\(directory)/\(name.text)", disk: disk, unfinishedSuffix: unfinishedSuffix)
        }
        return Copy(
            name: name, output: output,
            byteCount: try copy(source, to: output, onProgress: onProgress))
    }

    /// In a common directory each member has its own.
    private var unfinishedSuffix: String {
        ".\(identity.memberID.idText)\(OutputFile.unfinishedSuffix)"
    }

    private func throwIfStopping() throws(CommandError) {
        guard !stopping.isTriggered else { throw .refused("\(BackupError.stopped)") }
    }

    /// Refuses a backup that would leave too little free.
    func checkSpace(for bytes: UInt64) throws(BackupError) {
        let free = try withStorageErrors { () throws(StorageError) in
            do throws(DiskError) {
                return try disk.freeBytes(directory)
            } catch {
                throw .disk(error)
            }
        }
        let isShared = PosixDisk().sharesSpace(directory, with: dataDirectory)
        let needed = bytes + (isShared ? Self.storeReserveBytes : Self.reserveBytes)
        guard free >= needed else {
            let current = try currentName()
            let foreign = try listed().count(where: { !$0.isOfSameCluster(as: current) })
            throw .noSpace(directory: directory, needed: needed, free: free, foreign: foreign)
        }
    }

    private func copy(
        _ source: SnapshotReader, to output: OutputFile, onProgress: (SnapshotReader) -> Void
    ) throws(BackupError) -> UInt64 {
        var offset: UInt64 = 0
        var due = MonotonicClock.nanoseconds
        while true {
            if source.isTooOld(overlayBytesMax: pacedOverlayBytesMax ?? source.pinnedBytesMax / 4) {
                due = MonotonicClock.nanoseconds
            }
            guard stopping.pause(until: due) else { throw .stopped }
            guard !source.isTooOld() else { throw .tooSlow }
            var chunk: [UInt8] = []
            chunk.reserveCapacity(Self.pagesPerChunk * PageLimits.pageBytes)
            let count = try withStorageErrors { () throws(StorageError) in
                try source.read(pages: Self.pagesPerChunk, into: &chunk)
            }
            guard count > 0 else { return offset }
            onProgress(source)
            if chunk.isEmpty { continue }
            try withOutputErrors { () throws(CommandError) in
                try withFileErrors(output.path) { () throws(BoltError) in
                    try output.write(chunk, at: offset)
                }
            }
            offset += UInt64(chunk.count)
            if let bytesPerSecond {
                due += UInt64(chunk.count) * 1_000_000_000 / UInt64(bytesPerSecond)
            }
        }
    }

    /// The name of a backup of what is committed, made now.
    ///
    /// - Parameter revision: that of an older state.
    private func currentName(revision: Int64? = nil) throws(BackupError) -> BackupName {
        let incarnation = try withStorageErrors { () throws(StorageError) in
            try LoopStore(pages: pages) { _ in }.incarnation()
        }
        return BackupName(
            clusterID: identity.clusterID, at: .now(),
            revision: revision ?? pages.committedState.header.revision, incarnation: incarnation)
    }

    /// The backups of this cluster, oldest first.
    func existing() throws(BackupError) -> [BackupName] {
        let current = try currentName()
        return try listed().filter { $0.isOfSameCluster(as: current) }
    }

    /// All backups in the directory, oldest first.
    private func listed() throws(BackupError) -> [BackupName] {
        try withStorageErrors { () throws(StorageError) in
            do throws(DiskError) {
                return try disk.list(directory).compactMap { BackupName($0) }.sorted()
            } catch {
                throw .disk(error)
            }
        }
    }

    /// Makes the directory, and takes away what interrupted backups of this member left.
    ///
    /// Those of others may be under way; one that is older than all backups has nobody any more.
    func prepare() throws(BackupError) {
        let current = try currentName()
        try withStorageErrors { () throws(StorageError) in
            do throws(DiskError) {
                try disk.createDirectory(directory)
                let names = try disk.list(directory)
                let oldest = names.compactMap { BackupName($0) }
                    .filter { $0.isOfSameCluster(as: current) }.min()
                for name in names where name.hasSuffix(OutputFile.unfinishedSuffix) {
                    // What follows on the backup's own name is a member's id.
                    guard let backup = BackupName("\(name.prefix { $0 != "." }).db"),
                        backup.isOfSameCluster(as: current),
                        name.hasSuffix(unfinishedSuffix) || oldest.map({ backup < $0 }) ?? false
                    else { continue }
                    try disk.remove("\(directory)/\(name)")
                }
            } catch {
                throw .disk(error)
            }
        }
    }

    /// What came of removing old backups.
    struct Removal {
        /// The names of those that are gone.
        var removed: [String] = []
        /// Those of other clusters with the same id: they stay.
        var others: [BackupName] = []
        /// The first reason for which any is not gone.
        var failure: BackupError?
    }

    /// Removes the oldest beyond `keep`, but not the one just made.
    ///
    /// The cluster's id follows from flags. One that began anew, because a disk was not mounted or a name was changed,
    /// has that of the old one, whose backups may be all that is left of it.
    func removeOld(keep: Int, created: BackupName?) -> Removal {
        var removal = Removal()
        do throws(BackupError) {
            let newest: BackupName
            if let created { newest = created } else { newest = try currentName() }
            let now = BackupName(clusterID: identity.clusterID, at: .now(), revision: .max)
            let all = try listed().filter { $0.clusterID == identity.clusterID }
            // Where nobody drew this cluster's number yet, or it can't be read, the others' say nothing.
            if newest.incarnation != 0 {
                removal.others = all.filter { !$0.isOfSameCluster(as: newest) }
            }
            let own = all.filter { $0.isOfSameCluster(as: newest) }
            for name in Self.surplus(own, keep: keep, created: created, now: now) {
                do throws(DiskError) {
                    try disk.remove("\(directory)/\(name.text)")
                    removal.removed.append(name.text)
                } catch {
                    removal.failure = removal.failure ?? .storage(.disk(error))
                }
            }
        } catch {
            removal.failure = error
        }
        return removal
    }

    /// Which of some backups to remove, given oldest first; `created` is nil as long as the next one is not made.
    ///
    /// Those of the future go first: they are of a time when the clock was wrong, and would
    /// outlive all others.
    static func surplus(
        _ names: [BackupName], keep: Int, created: BackupName?, now: BackupName
    ) -> ArraySlice<BackupName> {
        let others = names.filter { $0 != created }
        let ordered = others.filter { $0 > now } + others.filter { $0 <= now }
        return ordered.dropLast(created == nil ? keep : keep - 1)
    }

    private func withStorageErrors<Result>(
        _ body: () throws(StorageError) -> Result
    ) throws(BackupError) -> Result {
        do throws(StorageError) { return try body() } catch { throw .storage(error) }
    }

    private func withOutputErrors<Result>(
        _ body: () throws(CommandError) -> Result
    ) throws(BackupError) -> Result {
        do throws(CommandError) {
            return try body()
        } catch {
            throw stopping.isTriggered ? .stopped : .output(error)
        }
    }
}
