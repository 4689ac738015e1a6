// LayoutMove.swift: moves a store between layout 1 and layout 2, so that a crash at any moment loses nothing.
// Belongs here: which files move, and in which order. Never here: when (DataLayout+Open.swift, DowngradeCommand.swift).
//
// The identity is set aside first and put in place last. In between DATA/identity says "moving": older releases refuse
// the directory, and either direction can be run again, since each file is in one of the two places.

internal import Member
package import Storage

package struct LayoutMove {
    private let layout: DataLayout
    private let disk: PosixDisk
    private var root: String { layout.root }
    private var folder: String { layout.newFolder }
    private var parkedIdentity: String { "\(folder)/identity.moving" }

    /// The files that layout 1 keeps in DATA besides the identity, the database and the log.
    private static let smallNames = [
        FileName.migration, "member.v2", "REFUSED", "REMOVED", "FORCED", "UNFINISHED", "NEW",
        FileName.leaderChanges,
    ]
    private static let spareBytes: UInt64 = 16 << 20
    private static let copyBytes = 1 << 20

    package init(_ layout: DataLayout, on disk: PosixDisk) {
        self.layout = layout
        self.disk = disk
    }

    // MARK: upgrade

    /// Moves the store from DATA to DATA/member/martlet; the marker says "moving" until the store is opened.
    func upgrade() throws(CommandError) {
        // Both files exist only if an older release was started on the partially moved folder.
        guard !["\(folder)/\(FileName.identity)", parkedIdentity].allSatisfy(InputFile.isFile)
        else {
            throw .refused(
                "another store was created in \(folder) while the one in \(root) was being moved there. Nothing was "
                    + "changed. Keep copies of both, and let the member rejoin, or restore a backup"
            )
        }
        try withDiskErrors(of: root) { () throws(DiskError) in
            let oldLock = try disk.lock("\(root)/\(FileName.lock)")
            // Another process may have moved the store before this one got the lock.
            let marker = try LayoutMarker(reading: layout.markerPath)
            guard !marker.isCurrent else { return }
            if !marker.isMoving { try checkSpace() }
            try EtcdFiles(layout, walDirectory: "").replaceMigrationNote(on: disk)
            try DataDirectory.make(folder, disk)
            let lock = try disk.lock("\(folder)/\(FileName.lock)")
            defer { withExtendedLifetime((oldLock, lock)) {} }
            if !marker.isMoving { try begin(hasIdentity: marker == .identity) }
            if try !Paths.exists("\(folder)/\(FileName.identity)") { try moveForward() }
            try disk.remove("\(root)/\(FileName.lock)")
        }
    }

    /// Throws `full` before anything is moved if `member` is another mount that can't hold the store.
    private func checkSpace() throws(DiskError) {
        guard layout.isMemberMounted else { return }
        var paths = ["db", FileName.sideFile, "incoming/pages"].map { "\(root)/\($0)" }
        paths += try Paths.names(in: "\(root)/log").map { "\(root)/log/\($0)" }
        let bytes = paths.reduce(0) { $0 + (Paths.status(ofFile: $1)?.byteCount ?? 0) }
        guard try disk.freeBytes(layout.member) < bytes + Self.spareBytes else { return }
        throw .full(path: layout.member)
    }

    private func begin(hasIdentity: Bool) throws(DiskError) {
        if hasIdentity {
            try copy(layout.markerPath, to: parkedIdentity)
        } else {
            try disk.remove(parkedIdentity)
        }
        try disk.syncDirectory(folder)
        try disk.replace(
            layout.markerPath, with: LayoutMarker.moving(mountedIn: layout.mountedIn).text)
    }

    private func moveForward() throws(DiskError) {
        let hasIdentity = try Paths.exists(parkedIdentity)
        // Without an identity or db.meta, a file named db is not Martlet's.
        let hasDatabase =
            hasIdentity || [root, folder].contains { InputFile.isFile("\($0)/db.meta") }
        let images = try disk.list(root).filter(MigrationFiles.isImage)
        let database = hasDatabase ? ["db", FileName.sideFile, "db.meta", "incoming"] : []
        for name in database + images + Self.smallNames { try moveForward(name) }
        let log = "\(root)/log"
        let isOwnLog = try PathKind(log).isFile ? DataLayout.isLogMark(log) : true
        if isOwnLog { try moveForward("log") }
        try disk.syncDirectory(folder)
        try disk.syncDirectory(root)
        guard hasIdentity else { return }
        try disk.rename(parkedIdentity, to: "\(folder)/\(FileName.identity)")
        try disk.syncDirectory(folder)
    }

    private func moveForward(_ name: String) throws(DiskError) {
        let source = "\(root)/\(name)"
        let target = "\(folder)/\(name)"
        let kind = try PathKind(source)
        guard kind != .missing, try !layout.isOwnLink(name) else { return }
        guard kind.isLink || (kind == .directory && Paths.areOnDifferentMounts(source, root)) else {
            return try move(name, from: root, to: folder)
        }
        // The operator linked or mounted this path elsewhere, so link to it instead of moving it.
        guard try !Paths.exists(target) else { return }
        let base = try PathKind(layout.member).isLink ? Paths.resolved(root) ?? root : "../.."
        try Paths.link(target, to: "\(base)/\(name)", on: disk)
    }

    // MARK: downgrade

    /// Moves the store back to DATA.
    package func downgrade() throws(CommandError) {
        let locks = try withDiskErrors(of: root) { () throws(DiskError) in
            (try disk.lock("\(folder)/\(FileName.lock)"), try disk.lock("\(root)/\(FileName.lock)"))
        }
        defer { withExtendedLifetime(locks) {} }
        if !layout.marker.isMoving { try checkNamesAreFree() }
        try withDiskErrors(of: root) { () throws(DiskError) in
            try disk.replace(
                layout.markerPath, with: LayoutMarker.moving(mountedIn: layout.mountedIn).text)
            if try Paths.exists("\(folder)/\(FileName.identity)") {
                try disk.rename("\(folder)/\(FileName.identity)", to: parkedIdentity)
                try disk.syncDirectory(folder)
            }
            for name in DataLayout.linkNames where try layout.isOwnLink(name) {
                try disk.remove("\(root)/\(name)")
            }
            // No release with layout 1 has this file, so an upgrade would not move it back.
            try disk.remove("\(folder)/\(FileName.events)")
            for name in try storeNames() {
                if try isLinkToRoot(name) {
                    try disk.remove("\(folder)/\(name)")
                } else {
                    try move(name, from: folder, to: root)
                }
            }
            try disk.syncDirectory(folder)
            try disk.syncDirectory(root)
            try disk.rename(parkedIdentity, to: layout.markerPath)
            try disk.syncDirectory(root)
            try disk.remove("\(folder)/\(FileName.lock)")
            Paths.removeIfEmpty(folder)
        }
    }

    /// The files that a downgrade moves to DATA.
    private func storeNames() throws(DiskError) -> [String] {
        try disk.list(folder).filter {
            ![FileName.lock, FileName.events].contains($0) && !$0.hasPrefix(FileName.identity)
        }
    }

    /// Whether a name in the store only points to the file that an upgrade left in DATA.
    private func isLinkToRoot(_ name: String) throws(DiskError) -> Bool {
        guard try PathKind("\(folder)/\(name)").isLink, try !layout.isOwnLink(name),
            let target = Paths.resolved("\(root)/\(name)")
        else { return false }
        return Paths.resolved("\(folder)/\(name)") == target
    }

    private func checkNamesAreFree() throws(CommandError) {
        let (taken, links) = try withDiskErrors(of: root) { () throws(DiskError) in
            var taken = layout.marker == .unknown ? [layout.markerPath] : []
            var links: [String] = []
            for name in try storeNames() where try !isLinkToRoot(name) {
                let own = try PathKind("\(folder)/\(name)")
                let path = "\(root)/\(name)"
                if own.isLink { links.append("\(folder)/\(name)") }
                guard try Paths.exists(path), try !layout.isOwnLink(name) else { continue }
                // A log may share its directory with other files, but not with another log.
                let names = try Paths.names(in: path)
                let canShare =
                    name == "log" && own == .directory && !names.contains(where: LogStore.creates)
                if try PathKind(path) != .directory || Paths.areOnDifferentMounts(path, root)
                    || !(names.isEmpty || canShare)
                {
                    taken.append(path)
                }
            }
            return (taken, links)
        }
        if let path = taken.first {
            throw .refused(
                "\(path) is not a Martlet file, and the older layout needs its name: move it away. Nothing was changed"
            )
        }
        guard !InputFile.isDirectory("\(folder)/martlet-log") else {
            throw .refused(
                "--wal-dir is inside \(folder): move its martlet-log elsewhere, and start once with that --wal-dir. "
                    + "Nothing was changed")
        }
        if let path = links.first {
            throw .refused(
                "\(path) is a symbolic link: replace it with what it points to. Nothing was changed"
            )
        }
    }

    // MARK: files

    /// Moves a file, or Martlet's files in a directory; foreign files stay in place.
    private func move(_ name: String, from: String, to: String) throws(DiskError) {
        let source = "\(from)/\(name)"
        let target = "\(to)/\(name)"
        guard try PathKind(source) == .directory else {
            // An older release that failed to start here leaves an empty log directory, which would block the rename.
            Paths.removeIfEmpty(target)
            guard Paths.areOnDifferentMounts(from, to) else {
                return try disk.rename(source, to: target)
            }
            try copy(source, to: target)
            try disk.syncDirectory(to)
            return try disk.remove(source)
        }
        let names = try disk.list(source).filter { name != "log" || LogStore.creates($0) }
        if !names.isEmpty {
            try DataDirectory.make(target, disk)
            for file in names { try move(file, from: source, to: target) }
            try disk.syncDirectory(target)
            try disk.syncDirectory(source)
        }
        Paths.removeIfEmpty(source)
    }

    /// Copies a file under a temporary name, and renames it once it is durable.
    private func copy(_ source: String, to target: String) throws(DiskError) {
        let scratch = "\(folder)/identity.copy"
        try disk.remove(scratch)
        let from = try disk.open(source, create: false)
        let to = try disk.open(scratch, create: true)
        let size = try from.size()
        for offset in stride(from: 0, to: size, by: Self.copyBytes) {
            var bytes = [UInt8](repeating: 0, count: Self.copyBytes)
            try from.read(into: &bytes, at: offset)
            try to.write(bytes, at: offset)
        }
        try to.sync()
        try disk.rename(scratch, to: target)
    }
}
