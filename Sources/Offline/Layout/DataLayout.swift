// DataLayout.swift: where a member's state lies in the directory that --data-dir names.
// Belongs here: the paths, and which layout a directory has. Never here: changing it (DataLayout+Open.swift).
//
// Layout 2 keeps everything below DATA/member, as etcd does, so that deleting, swapping, archiving or mounting that
// folder means what it means with etcd:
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

/// A data directory as it is on disk; creating the value changes nothing.
package struct DataLayout {
    /// The directory that `--data-dir` names.
    package let root: String
    package let marker: LayoutMarker
    /// Whether DATA has files of a store in layout 1.
    package let hasOldStore: Bool
    /// Whether DATA/member/martlet has files of a store.
    let hasNewStore: Bool

    static let storeSuffix = "member/martlet"
    /// Files that show that a store was at least begun in a folder.
    private static let storeFileNames = [
        "db.meta", "takeover", "REFUSED", "SUPERSEDED", "UNFINISHED",
    ]

    /// Looks at a directory, which need not exist.
    ///
    /// - Parameter path: the data directory; the folder of its store stands for it too.
    package init(_ path: String) throws(CommandError) {
        let root = Self.root(of: DataDirectory.trimmed(path))
        self.root = root
        (marker, hasOldStore, hasNewStore) = try withDiskErrors(of: root) { () throws(DiskError) in
            let marker = try LayoutMarker(reading: "\(root)/identity")
            let store = "\(root)/\(Self.storeSuffix)"
            let mayBeOld = marker == .missing || marker == .unknown
            return (
                marker, mayBeOld ? try Self.hasStore(root) : marker == .identity,
                try Self.hasStore(store) || InputFile.isFile("\(store)/identity")
            )
        }
        guard marker != .newer else {
            throw .refused(
                "\(root) has the layout of a later release of Martlet: start that release, or run its \"martlet "
                    + "downgrade\"")
        }
    }

    /// The data directory that a path to `member` or `member/martlet` is a part of; otherwise the path itself.
    private static func root(of path: String) -> String {
        for suffix in [storeSuffix, "member"] where "/\(path)".hasSuffix("/\(suffix)") {
            let head = String(path.dropLast(suffix.count))
            let root = head.isEmpty ? "." : DataDirectory.trimmed(head)
            let files = ["\(root)/\(storeSuffix)/identity", "\(root)/member/snap"]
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

    /// Whether a file says where the log of a store lies.
    static func isLogMark(_ path: String) throws(DiskError) -> Bool {
        try OverlayDisk().text(of: path, bytesMax: 64).hasPrefix("martlet log ")
    }

    package var member: String { "\(root)/member" }
    var markerPath: String { "\(root)/identity" }
    /// Where layout 2 has the store.
    package var newFolder: String { "\(root)/\(Self.storeSuffix)" }
    /// Where the store is now, or would be created.
    package var folder: String { hasOldStore ? root : newFolder }

    /// Whether a store was at least begun here.
    package var hasStore: Bool { hasOldStore || hasNewStore || marker.isMoving }

    /// Whether a member was started here, and nothing of its folder is left.
    package var wasReset: Bool { marker.isCurrent && !InputFile.isDirectory(newFolder) }

    /// Where `--wal-dir` wants a new log; nil for the store's folder.
    ///
    /// DATA/log is the usual place of the log and asks for nothing, unless it is a disk of its own.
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

    /// What the marker is to record of that.
    var mountedIn: UInt64? { isMemberMounted ? Paths.inode(of: root) : nil }

    /// Whether `member` is a dangling link, or was on a volume that is not mounted now.
    ///
    /// Files below the mount point may be stale. In a copy of the data directory they are the ones that were copied.
    var isUnmounted: Bool {
        if Paths.resolved(member) == nil, Paths.isLink(member) { return true }
        guard let inode = marker.mountedIn, !isMemberMounted else { return false }
        return inode == Paths.inode(of: root) || marker.isMoving
            || !(hasNewStore || InputFile.isDirectory("\(member)/snap"))
    }

    /// Whether `member` is the note that layout 1 left in its place after a migration.
    func hasMigrationNote() throws(DiskError) -> Bool {
        guard try PathKind(member).isFile else { return false }
        return try OverlayDisk().text(of: member, bytesMax: 64).hasPrefix("Martlet has taken over")
    }
}

/// Runs file operations in a data directory, which an error then names.
func withDiskErrors<Result>(
    of directory: String, _ body: () throws(DiskError) -> Result
) throws(CommandError) -> Result {
    do throws(DiskError) {
        return try body()
    } catch {
        throw .store(.disk(error), directory: directory)
    }
}
