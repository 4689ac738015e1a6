// MemberDatabase.swift: a database file that is passed to a command alone but is part of a data directory.
// Belongs here: checking that the file has all of the member's writes. Never here: its contents (MartletImage.swift).

package import Member
internal import Storage

/// The file `db` of a data directory.
package enum MemberDatabase {
    /// Locks the file's data directory for the lifetime of the result; nil for a standalone snapshot or copy.
    ///
    /// The file reflects the last checkpoint; later acknowledged writes are only in the log. Page checksums are in a
    /// separate file and are verified here, because reading the database alone cannot detect a changed value.
    /// - Throws: `refused` if the log is ahead of the file or unreadable; `store` if the member is running or a page is
    ///   corrupt.
    package static func lock(_ path: String) throws(CommandError) -> DataDirectory? {
        guard let directory = try folder(of: path) else { return nil }
        let disk = OverlayDisk()
        let member: DataDirectory
        let opened: OpenedStore
        do throws(StorageError) {
            member = try DataDirectory(path: directory, disk: disk)
            var generator = SystemRandomNumberGenerator()
            opened = try OpenedStore(directory: member, disk: disk, seed: generator.next())
        } catch .disk(.locked(path: let file)) {
            throw .store(.disk(.locked(path: file)), directory: directory)
        } catch .corruptPage(page: let page, reason: let reason) {
            // Do not advise copying the file alone: the copy would be accepted with the corrupt page.
            throw .store(.corruptPage(page: page, reason: reason), directory: directory)
        } catch .unreadablePage(page: let page, cause: let cause) {
            throw .store(.unreadablePage(page: page, cause: cause), directory: directory)
        } catch {
            throw .refused(
                "cannot tell whether the log beside \(path) has newer writes: \(error). To ignore the log, copy only "
                    + "the db file elsewhere and pass the copy")
        }
        guard !opened.hasChangesInLog else {
            let root = try DataLayout(directory).root
            throw .refused(
                "the log beside \(path) has newer writes than the file: nothing was changed. \"martlet export \(root) "
                    + "--out FILE\" writes all the data to a file for \"martlet snapshot restore\""
            )
        }
        try opened.pages.checkAll(in: directory)
        return member
    }

    /// The folder of the store that a database file belongs to; nil if there is none.
    private static func folder(of path: String) throws(CommandError) -> String? {
        for name in [path, Paths.resolved(path) ?? path] where "/\(name)".hasSuffix("/db") {
            let layout = try DataLayout(DataDirectory.parent(of: name))
            try layout.checkConsistent()
            let folder = layout.folder
            // A copied database may come with `db.meta`, but not with `identity`.
            if Paths.resolved("\(folder)/db") == Paths.resolved(path),
                InputFile.isFile("\(folder)/db.meta"),
                InputFile.isFile("\(folder)/\(FileName.identity)")
            {
                return folder
            }
        }
        return nil
    }
}
