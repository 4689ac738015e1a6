// BackupWriter.swift: writes the pages of one committed state to a file, then reads the file back to verify it.
// Belongs here: copying, rate limiting, naming and removing files. Never here: scheduling (BackupScheduler).
// Source: Backup.md, "Scheduled backups"; the file is what Maintenance.Snapshot would send (Rules.md M8).

internal import Etcd
package import Machine
package import Member
package import Offline
internal import Raft
package import Storage

package enum BackupError: Error, CustomStringConvertible {
    case storage(StorageError)
    case output(CommandError)
    /// `foreign` counts the backups of other clusters in the directory, which are never removed automatically.
    case noSpace(directory: String, needed: UInt64, free: UInt64, foreign: Int)
    /// The pinned pages use too much memory, because the backup is too slow for the database's write rate.
    case tooSlow
    /// A member that shares the directory has made this backup, in the same second and at the same revision.
    case alreadyMade(BackupName)
    case stopped

    package var description: String {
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
        case .alreadyMade(let name): "\(name.text) exists"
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
package struct BackupWriter {
    let pages: PageStore
    let directory: String
    /// The member's data directory, which backups must not deprive of space.
    let dataDirectory: String
    let identity: Identity
    let bytesPerSecond: Int64?
    var disk: any Disk
    /// Triggered when the member stops.
    let stopping: StopSignal
    /// The size of pinned page versions above which `bytesPerSecond` is ignored, so that the copy finishes sooner; nil
    /// for a quarter of the size at which the backup is aborted.
    var pacedOverlayBytesMax: Int?
    /// Nil for plain backups.
    let key: RecoveryKey?

    private static let pagesPerChunk = 256
    /// The space left free on a dedicated backup disk.
    package static let reserveBytes: UInt64 = 16 << 20
    /// The space left free if backups share the store's disk, because a full disk makes the store refuse writes.
    ///
    /// It covers the default WAL for lagging members (256 MiB), a segment (64 MiB) and 192 MiB of changed pages.
    package static let storeReserveBytes: UInt64 = 512 << 20

    package init(
        pages: PageStore, directory: String, dataDirectory: String, identity: Identity,
        bytesPerSecond: Int64?, disk: any Disk = PosixDisk(), key: RecoveryKey? = nil,
        stopping: StopSignal,
        pacedOverlayBytesMax: Int? = nil
    ) {
        self.pages = pages
        self.directory = directory
        self.dataDirectory = dataDirectory
        self.identity = identity
        self.bytesPerSecond = bytesPerSecond
        self.disk = disk
        self.key = key
        self.stopping = stopping
        self.pacedOverlayBytesMax = pacedOverlayBytesMax
    }

    package struct Report {
        package let name: BackupName
        package let byteCount: UInt64
    }

    /// A backup in a temporary file, not yet verified or renamed.
    struct Copy {
        let name: BackupName
        let output: OutputFile
        let byteCount: UInt64
    }

    /// Makes one backup, durable and verified when it returns.
    ///
    /// - Parameter onProgress: see `copyState`.
    package func write(onProgress: (SnapshotReader) -> Void = { _ in }) throws(BackupError)
        -> Report
    {
        if let key { return try write(encryptingWith: key) }
        return try finish(try copyState(onProgress: onProgress))
    }

    /// Reads a copy back, verifies it, and renames it to its final name.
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

    /// Copies the committed state, which is pinned only during this call and not during the slow verification.
    ///
    /// - Parameter onProgress: receives the reader at the start and before each write, so that another thread can
    ///   release the pin if a write blocks forever.
    func copyState(
        onProgress: (SnapshotReader) -> Void = { _ in }
    ) throws(BackupError) -> Copy {
        let source = try wrappingErrors(in: BackupError.storage) { () throws(StorageError) in
            try pages.openPlainSnapshot()
        }
        onProgress(source)
        while try !wrappingErrors(in: BackupError.storage, source.measure) {
            guard !stopping.isTriggered else { throw .stopped }
            guard !source.isTooOld() else { throw .tooSlow }
            onProgress(source)
        }
        try checkSpace(for: source.totalBytes)
        let name = try currentName(revision: source.state.header.revision)
        guard try !listed().contains(name) else { throw .alreadyMade(name) }
        let output = try withOutputErrors { () throws(CommandError) in
            try OutputFile(
                "\(directory)/\(name.text)", disk: disk, writer: identity.member.rawValue)
        }
        return Copy(
            name: name, output: output,
            byteCount: try copy(source, to: output, onProgress: onProgress))
    }

    /// Includes the member ID, because members may share the backup directory.
    private var unfinishedSuffix: String {
        OutputFile.unfinishedSuffix(of: identity.member.rawValue)
    }

    func throwIfStopping() throws(CommandError) {
        guard !stopping.isTriggered else { throw .refused("\(BackupError.stopped)") }
    }

    /// Throws if a backup of this size would leave too little free space.
    func checkSpace(for bytes: UInt64) throws(BackupError) { try space()(bytes) }

    /// Measures the free space now, and returns `checkSpace` for it, which needs no disk.
    func space() throws(BackupError) -> (UInt64) throws(BackupError) -> Void {
        let free = try withDiskErrors { () throws(DiskError) in
            try disk.freeBytes(directory)
        }
        let isShared = PosixDisk().sharesSpace(directory, with: dataDirectory)
        let current = try currentName()
        let foreign = try listed().count(where: { !$0.isOfSameCluster(as: current) })
        return { [directory] (bytes) throws(BackupError) in
            let needed = bytes + (isShared ? Self.storeReserveBytes : Self.reserveBytes)
            guard free >= needed else {
                throw .noSpace(directory: directory, needed: needed, free: free, foreign: foreign)
            }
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
            let count = try wrappingErrors(in: BackupError.storage) { () throws(StorageError) in
                try source.read(pages: Self.pagesPerChunk, into: &chunk)
            }
            guard count > 0 else { return offset }
            onProgress(source)
            if chunk.isEmpty { continue }
            try withOutputErrors { () throws(CommandError) in
                try output.write(chunk, at: offset)
            }
            offset += UInt64(chunk.count)
            if let bytesPerSecond {
                due += UInt64(chunk.count) * 1_000_000_000 / UInt64(bytesPerSecond)
            }
        }
    }

    /// The name for a backup made now.
    ///
    /// - Parameter revision: the backup's revision; nil for the current committed revision.
    func currentName(revision: Int64? = nil) throws(BackupError) -> BackupName {
        let incarnation = try wrappingErrors(in: BackupError.storage) { () throws(StorageError) in
            try LoopStore(pages: pages) { _ in }.timelineSeed()
        }
        return BackupName(
            clusterID: identity.clusterID, at: .now(),
            revision: revision ?? pages.committedState.header.revision, incarnation: incarnation,
            isEncrypted: key != nil)
    }

    /// The newest backup that has the store's revision or a higher one; nil if none, or if the directory is unreadable.
    package var coveringBackup: BackupName? {
        do throws(BackupError) {
            let revision = pages.committedState.header.revision
            return try existing().last { $0.revision >= revision }
        } catch {
            return nil
        }
    }

    /// The newest of the backups with the highest revision; nil if there is none, or if the directory is unreadable.
    package var furthestBackup: BackupName? {
        do throws(BackupError) {
            return try existing().max { ($0.revision, $0.time) < ($1.revision, $1.time) }
        } catch {
            return nil
        }
    }

    /// The backups of this cluster, oldest first; with a key only the encrypted ones, so that no other is uploaded.
    package func existing() throws(BackupError) -> [BackupName] {
        let current = try currentName()
        return try listed().filter {
            $0.isOfSameCluster(as: current) && $0.isEncrypted == current.isEncrypted
        }
    }

    /// All backups in the directory, oldest first.
    func listed() throws(BackupError) -> [BackupName] {
        try withDiskErrors { () throws(DiskError) in
            try disk.list(directory).compactMap { BackupName($0) }.sorted()
        }
    }

    /// Creates the directory, and removes the temporary files of this member's interrupted backups.
    ///
    /// Another member's file may be in use, so it is removed only if it is older than all complete backups, and was
    /// begun over an hour ago: a backup that started later may have finished first.
    package func prepare() throws(BackupError) {
        let current = try currentName()
        let hourAgo = WallTime.now().millisecondsSince1970 - 3_600_000
        try withDiskErrors { () throws(DiskError) in
            try disk.createDirectory(directory)
            let names = try disk.list(directory)
            let oldest = names.compactMap { BackupName($0) }
                .filter { $0.isOfSameCluster(as: current) }.min()
            for name in names where name.hasSuffix(OutputFile.unfinishedSuffix) {
                // A temporary file's name is the backup's name followed by a member ID and a suffix.
                guard let backup = BackupName("\(name.prefix { $0 != "." }).db"),
                    backup.isOfSameCluster(as: current), let begun = backup.millisecondsSince1970
                else { continue }
                let isAbandoned = begun < hourAgo && backup < oldest ?? backup
                guard name.hasSuffix(unfinishedSuffix) || isAbandoned else { continue }
                try disk.remove("\(directory)/\(name)")
            }
        }
    }

    package struct Removal {
        package var removed: [String] = []
        /// Backups of other incarnations with the same cluster ID, which are kept.
        package var others: [BackupName] = []
        /// The first error that prevented a removal.
        package var failure: BackupError?
    }

    /// Removes this incarnation's oldest backups beyond `keep`, but never `created`.
    ///
    /// The cluster ID is not enough: it is derived from flags, so a cluster that is bootstrapped again by accident (an
    /// unmounted disk, a changed name) has the old ID. The old backups may then be all that is left of the data.
    package func removeOld(keep: Int, created: BackupName?) -> Removal {
        var removal = Removal()
        do throws(BackupError) {
            let newest: BackupName
            if let created { newest = created } else { newest = try currentName() }
            let now = BackupName(clusterID: identity.clusterID, at: .now(), revision: .max)
            let all = try listed().filter { $0.clusterID == identity.clusterID }
            // While this cluster's own incarnation is unknown, no backup can be said to belong to another one.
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

    /// Selects the backups to remove from `names`, oldest first; `created` is nil before the new backup is made.
    ///
    /// Backups with future timestamps are removed first: they stem from a wrong clock and would outlive all others.
    /// The highest revision always stays, because a member that lags behind writes newer files with older data.
    static func surplus(
        _ names: [BackupName], keep: Int, created: BackupName?, now: BackupName
    ) -> [BackupName] {
        let others = names.filter { $0 != created }
        let ordered = others.filter { $0 > now } + others.filter { $0 <= now }
        let oldest = ordered.dropLast(created == nil ? keep : keep - 1)
        let furthest = (ordered + [created].compactMap { $0 }).reversed().max {
            $0.revision < $1.revision
        }
        return oldest.filter { $0 != furthest }
    }

    private func withDiskErrors<Result>(
        _ body: () throws(DiskError) -> Result
    ) throws(BackupError) -> Result {
        try wrappingErrors(in: { BackupError.storage(.disk($0)) }, body)
    }

    func withOutputErrors<Result>(
        _ body: () throws(CommandError) -> Result
    ) throws(BackupError) -> Result {
        do throws(CommandError) {
            return try body()
        } catch {
            throw stopping.isTriggered ? .stopped : .output(error)
        }
    }
}
