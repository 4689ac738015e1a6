// EtcdFiles.swift: etcd's files in a data directory, and the guard that keeps etcd from starting there.
// Belongs here: which of them exist, and moving them aside. Never here: their formats (Migration/).
//
//   DATA/member/snap/         etcd's database and snapshots; Martlet never changes a file in it
//   DATA/member/snap.etcd/    the same directory after a migration
//   DATA/member/snap          the guard, a text file: etcd and etcdutl fail on it, with or without --wal-dir
//   DATA/member/wal/          etcd's WAL, which stays where it is; created empty if missing, as scripts test for it

internal import Member
package import Storage

package struct EtcdFiles {
    private let layout: DataLayout
    /// The value of `--wal-dir`; empty if it is not given.
    private let walDirectory: String

    package init(_ layout: DataLayout, walDirectory: String) {
        self.layout = layout
        self.walDirectory = walDirectory
    }

    var snap: String { "\(layout.member)/\(FileName.snap)" }
    var wal: String { "\(layout.member)/wal" }
    var database: String { "\(snap)/db" }
    /// Where a migration in layout 1 put etcd's `member`.
    var oldKeptFolder: String { "\(layout.root)/member.etcd" }

    /// The WAL that etcd would use, or the one that a restore without `--wal-dir` left in `member/wal`.
    func walFolder() throws(DiskError) -> String {
        guard !walDirectory.isEmpty else { return wal }
        guard try segments(in: walDirectory).isEmpty else { return walDirectory }
        return try segments(in: wal).isEmpty ? walDirectory : wal
    }

    private func segments(in folder: String) throws(DiskError) -> [String] {
        try Paths.names(in: folder).filter { EtcdLogFile.numbers(ofName: $0) != nil }
    }

    // MARK: inspection

    /// Classifies etcd's files, without comparing their content with a Martlet store.
    ///
    /// - Parameter besideStore: whether Martlet has a store here; if so, a lone WAL is a leftover of the migration.
    func state(besideStore: Bool) throws(CommandError) -> EtcdFinding {
        let state = try withDiskErrors(of: layout.root) { () throws(DiskError) in
            try stateByNames(besideStore: besideStore)
        }
        if InputFile.isDirectory(snap), Paths.areOnDifferentMounts(snap, layout.member),
            Paths.resolved(snap) == Paths.resolved(layout.member).map({ "\($0)/\(FileName.snap)" })
        {
            throw .refused(
                "\(snap) is a mount point, which cannot be moved aside: mount the volume at \(layout.member) or "
                    + "\(layout.root)")
        }
        guard state == .complete || state == .walMissing else { return state }
        return try directory().isUnused(disk: PosixDisk()) ? .unused : state
    }

    private func stateByNames(besideStore: Bool) throws(DiskError) -> EtcdFinding {
        let hasSnap = InputFile.isDirectory(snap)
        let folder = try walFolder()
        let log = try segments(in: folder)
        if !hasSnap {
            guard try !Paths.exists(snap), !besideStore, !log.isEmpty else { return .none }
            guard try !segments(in: wal).isEmpty else { return .strayWAL }
        }
        let hasSnapshots = try Paths.names(in: snap).contains {
            $0.hasSuffix(".snap") || $0.hasSuffix(".snap.db")
        }
        if Paths.status(ofFile: database)?.byteCount ?? 0 == 0 {
            guard !hasSnapshots else { return .databaseMissing }
            guard let first = log.first else { return .unused }
            guard EtcdLogFile.numbers(ofName: first)?.sequence == 0 else { return .databaseMissing }
        }
        guard let last = log.last else { return .walMissing }
        if let other = try segments(in: wal).last,
            let used = Paths.status(ofFile: "\(folder)/\(last)"),
            Paths.status(ofFile: "\(wal)/\(other)")?.modified ?? 0 > used.modified
        {
            return .twoWALs
        }
        return .complete
    }

    private func directory() throws(CommandError) -> EtcdDirectory {
        EtcdDirectory(
            database: database,
            logFolder: try withDiskErrors(of: layout.root) { () throws(DiskError) in try walFolder()
            })
    }

    /// Opens etcd's data, whose state must be `complete`, and locks etcd out for the lifetime of the result.
    package func open() throws(CommandError) -> EtcdMember {
        let directory = try directory()
        let member = try EtcdMember(directory, disk: PosixDisk())
        guard walDirectory.isEmpty || directory.logFolder == walDirectory || !member.isAheadOfLog
        else {
            throw .refused(
                "--wal-dir=\(walDirectory) has no WAL, and the one in \(wal) is older than the database: is its disk "
                    + "mounted? Nothing was changed")
        }
        return member
    }

    // MARK: the guard

    private func keptPath(_ number: Int) -> String {
        number == 1 ? "\(snap).etcd" : "\(snap).etcd-\(number)"
    }

    private func keptCount() throws(DiskError) -> Int {
        var count = 0
        while try Paths.exists(keptPath(count + 1)) { count += 1 }
        return count
    }

    /// The path to which etcd's `snap` directory was most recently moved; nil if it never was.
    func keptFolder() throws(DiskError) -> String? {
        let count = try keptCount()
        return count > 0 ? keptPath(count) : nil
    }

    /// Moves etcd's database aside, if there is one, and writes the guard in its place.
    ///
    /// - Returns: the shell command that rolls back to etcd; nil if this call moved nothing.
    @discardableResult
    package func moveAside(on disk: any Disk) throws(DiskError) -> String? {
        let hasSnap = InputFile.isDirectory(snap)
        if hasSnap {
            try disk.rename(snap, to: keptPath(try keptCount() + 1))
            try disk.syncDirectory(layout.member)
        }
        if try !Paths.exists(snap) { try disk.replace(snap, with: try guardText()) }
        if try !Paths.exists(wal) { try disk.createDirectory(wal) }
        return hasSnap ? try rollbackCommand(in: layout.member) : nil
    }

    /// Replaces the text file `member`, left by a migration in layout 1, with a directory that contains the guard.
    ///
    /// The swap is atomic where possible: if `member` were briefly missing, etcd could start with an empty store.
    func replaceMigrationNote(on disk: PosixDisk) throws(DiskError) {
        let scratch = "\(layout.member).martlet-new"
        guard try layout.hasMigrationNote() else { return }
        try disk.createDirectory(scratch)
        try disk.replace("\(scratch)/\(FileName.snap)", with: try guardText())
        if disk.exchange(scratch, layout.member) {
            try disk.remove(scratch)
        } else {
            try disk.remove(layout.member)
            try disk.rename(scratch, to: layout.member)
        }
        try disk.syncDirectory(layout.root)
    }

    /// - Parameter member: the path of the `member` directory as it should appear in the command.
    private func rollbackCommand(in member: String) throws(DiskError) -> String? {
        let snap = "\(member)/\(FileName.snap)".shellWord
        if let kept = try keptFolder() {
            let name = member + kept.dropFirst(layout.member.count)
            return "test -d \(name.shellWord) && rm \(snap) && mv \(name.shellWord) \(snap)"
        }
        guard try Paths.exists(oldKeptFolder) else { return nil }
        let old = "\(member).etcd".shellWord
        return "test -d \(old)/snap && rm \(snap) && mv \(old)/* \(member.shellWord)/"
    }

    private func guardText() throws(DiskError) -> String {
        let head = """
            This member's data is in the folder "martlet" beside this file. etcd needs a directory with this file's
            name, so it refuses to start here instead of serving an empty or stale store.

            For a backup, archive the whole folder "member" of the stopped member, or run "etcdctl snapshot save".
            "martlet export" writes a snapshot that etcd can restore.

            """
        guard let command = try rollbackCommand(in: "member") else { return head }
        return """
            \(head)
            etcd's files from before the migration are unchanged. To roll back to them, without the writes made since,
            stop Martlet on all members and run this in each data directory:

                \(command)

            """
    }
}
