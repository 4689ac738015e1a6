// DataLayout.swift: the location of a member's files within --data-dir.
// Belongs here: the paths, and which layout a directory has. Never here: changing it (DataLayout+Open.swift).
//
// Layout 2 keeps everything below DATA/member, as etcd does, so that deleting, swapping, archiving or mounting that
// folder has the same effect as with etcd:
//
//   DATA/member/martlet/    the store (`DataDirectory`)
//   DATA/member/snap        a file, where etcd needs a directory (`EtcdFiles`)
//   DATA/identity           keeps older releases out (`LayoutMarker`)
//   DATA/db, DATA/log       links into the store, unless the names are taken
//
// In layout 1 the store is DATA itself.

internal import Member
package import Settings
internal import Storage

/// A description of a data directory on disk; creating the value changes no files.
package struct DataLayout {
    /// The directory that `--data-dir` names.
    package let root: String
    package let marker: LayoutMarker
    /// Whether DATA has files of a store in layout 1.
    package let hasOldStore: Bool
    /// Whether DATA/member/martlet has files of a store.
    let hasNewStore: Bool

    static let storeSuffix = "member/\(FileName.store)"
    /// Files that show that a folder has a store, possibly incomplete.
    private static let storeFileNames = [
        "db.meta", FileName.migration, "REFUSED", "SUPERSEDED", "UNFINISHED",
    ]

    /// Inspects a directory, which need not exist.
    ///
    /// - Parameter path: the data directory, or its `member` or `member/martlet` subdirectory.
    package init(_ path: String) throws(CommandError) {
        let root = Self.root(of: DataDirectory.trimmed(path))
        self.root = root
        (marker, hasOldStore, hasNewStore) = try withDiskErrors(of: root) { () throws(DiskError) in
            let marker = try LayoutMarker(reading: "\(root)/\(FileName.identity)")
            let store = "\(root)/\(Self.storeSuffix)"
            let mayBeOld = marker == .missing || marker == .unknown
            return (
                marker, mayBeOld ? try Self.hasStore(root) : marker == .identity,
                try Self.hasStore(store) || InputFile.isFile("\(store)/\(FileName.identity)")
            )
        }
        guard marker != .newer else {
            throw .refused(
                "\(root) has the layout of a later release of Martlet: start that release, or run its \"martlet "
                    + "downgrade\"")
        }
    }

    /// Maps the `member` or `member/martlet` folder of a layout 2 store to DATA; returns other paths unchanged.
    private static func root(of path: String) -> String {
        for suffix in [storeSuffix, "member"] where "/\(path)".hasSuffix("/\(suffix)") {
            let head = String(path.dropLast(suffix.count))
            let root = head.isEmpty ? "." : DataDirectory.trimmed(head)
            let files = [
                "\(root)/\(storeSuffix)/\(FileName.identity)", "\(root)/member/\(FileName.snap)",
            ]
            if files.allSatisfy(InputFile.isFile) { return root }
        }
        return path
    }

    private static func hasStore(_ folder: String) throws(DiskError) -> Bool {
        for name in storeFileNames where try Paths.exists("\(folder)/\(name)") { return true }
        let log = "\(folder)/log"
        switch try PathKind(log) {
        case .directory: return try Paths.names(in: log).contains(where: LogStore.isSegment)
        case .file: return try isLogMark(log)
        case .missing, .link: return false
        }
    }

    /// Returns the outermost folder of a member's data or `--wal-dir` that contains `path`, after resolving links.
    ///
    /// A link or a mount can detach `member`, the store or the log from its parent, so each is recognized separately.
    /// No file is read, because unrelated ancestors may have an unreadable `log` or `identity`.
    package static func memberFolder(containing path: String) -> String? {
        func has(_ names: String..., in folder: String) -> Bool {
            names.allSatisfy { InputFile.isFile("\(folder)/\($0)") }
        }
        func isStore(_ folder: String) -> Bool {
            has(FileName.sideFile, in: folder) || has(FileName.identity, FileName.lock, in: folder)
        }
        let real = Paths.resolved(path) ?? Paths.resolved(DataDirectory.parent(of: path))
        return sequence(first: real ?? "/") { $0 == "/" ? nil : DataDirectory.parent(of: $0) }
            .reversed().first { folder in
                isStore(folder) || isStore("\(folder)/\(storeSuffix)")
                    || (has(FileName.snap, in: folder) && isStore("\(folder)/\(FileName.store)"))
                    || has("\(LogDirectory.folderName)/\(LogDirectory.ownerName)", in: folder)
                    || has(LogDirectory.ownerName, FileName.lock, in: folder)
            }
    }

    /// Whether a file is the pointer to a log that is stored in another directory.
    static func isLogMark(_ path: String) throws(DiskError) -> Bool {
        try OverlayDisk().text(of: path, bytesMax: 64).hasPrefix("martlet log ")
    }

    package var member: String { "\(root)/member" }
    var markerPath: String { "\(root)/\(FileName.identity)" }
    /// The store's folder in layout 2.
    package var newFolder: String { "\(root)/\(Self.storeSuffix)" }
    /// Where the store is now, or would be created.
    package var folder: String { hasOldStore ? root : newFolder }

    /// Whether the directory has a store, possibly incomplete.
    package var hasStore: Bool { hasOldStore || hasNewStore || marker.isMoving }

    /// Whether a member once ran here and its store's folder has been deleted.
    package var wasReset: Bool { marker.isCurrent && !InputFile.isDirectory(newFolder) }

    /// Returns the directory that `--wal-dir` selects for a new log; nil for the store's folder.
    ///
    /// `--wal-dir=DATA/log` names the default location and is ignored, unless it is a separate mount.
    package func logFolder(for configuration: Configuration) -> String? {
        let given = configuration.walDirectory
        guard configuration.logFolder == nil, !given.isEmpty, !hasOldStore,
            !InputFile.isDirectory("\(newFolder)/log"), Paths.areOnDifferentMounts(given, root),
            Paths.areOnDifferentMounts(given, member) || !InputFile.isDirectory(member)
        else { return configuration.logFolder }
        return Configuration.absolutePath(given)
    }

    /// Whether `member` is on another mount than the data directory.
    package var isMemberMounted: Bool { Paths.areOnDifferentMounts(member, root) }

    /// The marker's `mountedIn` value: DATA's inode if `member` is a separate mount, otherwise nil.
    var mountedIn: UInt64? { isMemberMounted ? Paths.inode(of: root) : nil }

    /// Whether `member` is a dangling link, or was on a volume that is not mounted now.
    ///
    /// Files left in the bare mount point may be stale. A copy of DATA, recognized by its different inode, does not
    /// count as unmounted if its `member` has data.
    package var isUnmounted: Bool {
        if Paths.resolved(member) == nil, Paths.isLink(member) { return true }
        guard let inode = marker.mountedIn, !isMemberMounted else { return false }
        return inode == Paths.inode(of: root) || marker.isMoving
            || !(hasNewStore || InputFile.isDirectory("\(member)/\(FileName.snap)"))
    }

    /// Whether `member` is the text file that replaced etcd's directory after a migration in layout 1.
    func hasMigrationNote() throws(DiskError) -> Bool {
        guard try PathKind(member).isFile else { return false }
        return try OverlayDisk().text(of: member, bytesMax: 64).hasPrefix("Martlet has taken over")
    }
}

/// Runs file operations and wraps any error with the data directory's path.
func withDiskErrors<Result>(
    of directory: String, _ body: () throws(DiskError) -> Result
) throws(CommandError) -> Result {
    do throws(DiskError) {
        return try body()
    } catch {
        throw .store(.disk(error), directory: directory)
    }
}
