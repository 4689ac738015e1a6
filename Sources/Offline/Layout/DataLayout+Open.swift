// DataLayout+Open.swift: creating and locking the store's folder, for a server and for commands.
// Belongs here: directories, the marker, the links, and who owns them. Never here: moving a store (LayoutMove.swift).

package import Member
package import Storage

extension DataLayout {
    /// Returns a disk that, when running as root, gives new files the owner of the store's folder or, if that is
    /// missing, of `member` or DATA.
    ///
    /// - Parameter inheritsFromParent: whether a missing data directory takes the owner of its nearest ancestor.
    package func disk(skipsSync: Bool = false, inheritsFromParent: Bool = false) -> PosixDisk {
        var paths = [folder, member, root]
        while inheritsFromParent, let last = paths.last, last != ".", last != "/" {
            paths.append(DataDirectory.parent(of: last))
        }
        return PosixDisk(skipsSync: skipsSync, owner: FileOwner(ofFirst: paths))
    }

    /// Recovers from an interrupted upgrade or downgrade; in both cases the store ends up in layout 2.
    package func finishingInterruptedMove(on disk: PosixDisk) throws(CommandError) -> DataLayout {
        guard marker.isMoving, !isUnmounted else { return self }
        try LayoutMove(self, on: disk).upgrade()
        return try DataLayout(root)
    }

    /// Locks the store for a server, after creating its folder or upgrading the layout.
    ///
    /// - Parameters:
    ///   - logFolder: the directory for a new log; nil for the store's folder.
    ///   - upgrades: false to leave an existing store in its layout, and to create a new store in layout 1.
    ///   - report: receives log messages, and whether each is a warning.
    package func open(
        logFolder: String?, on disk: PosixDisk, upgrades: Bool = true,
        report: (_ text: String, _ isWarning: Bool) -> Void = { _, _ in }
    ) throws(CommandError) -> DataDirectory {
        var isOld = upgrades ? hasOldStore : !hasNewStore && !marker.isCurrent
        if isOld, upgrades {
            do throws(CommandError) {
                try LayoutMove(self, on: disk).upgrade()
                report(
                    "moved the store to \(newFolder); run \"martlet downgrade\" before starting a release that "
                        + "looks for it in \(root)", false)
                isOld = false
            } catch {
                guard case .store(.disk(.full(let path)), _) = error,
                    try DataLayout(root).hasOldStore
                else { throw error }
                // A member on a full disk has to start, so that space can be reclaimed.
                report(
                    "the store stays in \(root) for now, because there is no space for \(path)",
                    true)
            }
        }
        let path = isOld ? root : newFolder
        try createFolders(for: path, logFolder: logFolder, on: disk)
        let directory = try withStorageErrors(in: path) { () throws(StorageError) in
            var directory = try DataDirectory(path: path, logFolder: logFolder, disk: disk)
            directory.root = root
            if try directory.identity() == nil { try directory.markNew() }
            return directory
        }
        guard !isOld else { return directory }
        do throws(DiskError) {
            try writeMarker(on: disk)
        } catch {
            report("\(markerPath) or the links beside it cannot be written: \(error)", true)
        }
        if Paths.status(ofFile: "\(root)/db") != nil,
            Paths.resolved("\(root)/db") != Paths.resolved("\(path)/db")
        {
            report("\(root)/db is not this member's database, which is \(path)/db", true)
        }
        return directory
    }

    /// Creates the store's folder; missing parents of the data directory are created traversable by all users.
    func createFolders(for path: String, logFolder: String?, on disk: PosixDisk)
        throws(CommandError)
    {
        try withDiskErrors(of: root) { () throws(DiskError) in
            try Paths.createParents(of: root, on: disk)
            if path != root { try EtcdFiles(self, walDirectory: "").replaceMigrationNote(on: disk) }
            if try !Paths.exists(path) { try DataDirectory.make(path, disk) }
            if let logFolder, !InputFile.isFile("\(path)/log") {
                try Paths.createParents(of: logFolder, on: disk)
            }
        }
    }

    /// Writes the layout marker and the links, without replacing foreign files of the same names.
    func writeMarker(on disk: PosixDisk) throws(DiskError) {
        let found = try LayoutMarker(reading: markerPath)
        let wanted = LayoutMarker.current(mountedIn: mountedIn)
        if found != wanted, found != .unknown, found != .identity {
            try disk.replace(markerPath, with: wanted.text)
        }
        for name in Self.linkNames {
            // Do not link `log` if it is a file that points to a log elsewhere: an older release would follow the link
            // and rewrite the `LogMark` that ties that log to this store.
            let isWanted = name != "log" || InputFile.isDirectory("\(newFolder)/log")
            if isWanted, try !Paths.exists("\(root)/\(name)") {
                try Paths.link("\(root)/\(name)", to: "\(Self.storeSuffix)/\(name)", on: disk)
            } else if !isWanted, try isOwnLink(name) {
                try disk.remove("\(root)/\(name)")
            }
        }
    }

    /// The names in the data directory that are links into the store.
    static let linkNames = ["db", "log"]

    func isOwnLink(_ name: String) throws(DiskError) -> Bool {
        try PathKind("\(root)/\(name)") == .link(to: "\(Self.storeSuffix)/\(name)")
    }

    // MARK: commands

    /// Locks the store of a stopped member without changing its layout.
    ///
    /// - Parameters:
    ///   - writes: false to leave every file as it is; that works on a read-only mount too.
    ///   - logFolder: the log directory given by `--wal-dir`; nil to use the location recorded in the store.
    func openStopped(writes: Bool, logFolder: String?) throws(CommandError) -> DataDirectory {
        try checkConsistent()
        let (directory, other) = try withStorageErrors(in: folder) { () throws(StorageError) in
            var directory = try DataDirectory(
                path: folder, logFolder: logFolder, disk: writes ? disk() : OverlayDisk())
            directory.root = root
            return (directory, writes ? try directory.log.otherUser() : nil)
        }
        if let other, Paths.resolved(other) != Paths.resolved(folder) {
            throw .refused(
                "\(folder) is a copy of \(other), and would use the same log in \(directory.logPath). Nothing was "
                    + "changed. Copy the WAL directory too, and point --wal-dir at the copy"
            )
        }
        return directory
    }

    /// Warns if etcd and Martlet both have data here, as after a rollback, and a command reads only one of them.
    package func warnIfBothStores(reading own: String) {
        guard hasStore, InputFile.isFile("\(member)/snap/db") else { return }
        Console.warn(
            "martlet: \(root) has both etcd and Martlet data. This command reads \(own)'s, but the other may be newer: "
                + "\"martlet export\" reads Martlet's, and \"martlet import\" etcd's")
    }

    /// Refuses a directory in which a command could see only a part of the data.
    package func checkConsistent() throws(CommandError) {
        guard !isUnmounted else { throw .refused(text(of: .store(.unmounted), walDirectory: "")) }
        guard !marker.isMoving else {
            throw .refused(
                "an upgrade or downgrade of \(root) was interrupted: start the member once to finish it"
            )
        }
        guard !(hasOldStore && hasNewStore) else { throw .refused(duplicateText) }
    }

    /// Starts a new store, for a restore or an import.
    ///
    /// - Throws: `occupied` if the directory has a store, etcd's data, or files that `isUnoccupied` does not tolerate.
    package func beginStore(logFolder: String?) throws(CommandError) -> StoreBuilder {
        try checkConsistent()
        let disk = disk(inheritsFromParent: true)
        // An older release's unfinished store is completed in layout 1; the first start upgrades it.
        guard !hasOldStore else {
            return try StoreBuilder(path: root, logFolder: logFolder, disk: disk)
        }
        let etcd = EtcdFiles(self, walDirectory: "")
        guard try withDiskErrors(of: root, { () throws(DiskError) in try isUnoccupied(etcd) })
        else {
            throw .store(.occupied(directory: root), directory: root)
        }
        try createFolders(for: newFolder, logFolder: logFolder, on: disk)
        let builder = try StoreBuilder(path: newFolder, logFolder: logFolder, disk: disk)
        try withDiskErrors(of: root) { () throws(DiskError) in
            try etcd.moveAside(on: disk)
            try writeMarker(on: disk)
        }
        return builder
    }

    /// Throws the error that `beginStore` would throw for an occupied directory, without changing anything.
    package func checkUnoccupied() throws(CommandError) {
        try checkConsistent()
        let store = hasOldStore ? root : newFolder
        let mayBegin = try withDiskErrors(of: root) { () throws(DiskError) in
            hasOldStore ? true : try isUnoccupied(EtcdFiles(self, walDirectory: ""))
        }
        guard mayBegin else { throw .store(.occupied(directory: root), directory: root) }
        try withStorageErrors(in: store) { () throws(StorageError) in
            guard InputFile.isDirectory(store), try !DataDirectory.isFree(store, PosixDisk()) else {
                return
            }
            throw .occupied(directory: store)
        }
    }

    private func isUnoccupied(_ etcd: EtcdFiles) throws(DiskError) -> Bool {
        guard !InputFile.isDirectory(etcd.snap), !InputFile.isFile(member) else { return false }
        if try !Paths.exists(etcd.snap) {
            let own = ["martlet", "snap.new", DataDirectory.lostAndFound]
            guard try Paths.names(in: member).allSatisfy(own.contains) else { return false }
        }
        // A failed start leaves these names. Once the layout marker exists, other files are tolerated too.
        let harmless = [
            "member", FileName.lock, "fixtures", ".secrets", "identity.new",
            DataDirectory.lostAndFound,
        ]
        for name in try Paths.names(in: root) where !marker.isCurrent && !harmless.contains(name) {
            guard name == "log", try PathKind("\(root)/log") == .directory,
                try Paths.names(in: "\(root)/log").allSatisfy(harmless.contains)
            else { return false }
        }
        return true
    }
}
