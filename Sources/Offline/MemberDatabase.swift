// MemberDatabase.swift: a database file that is given by itself, but lies in a member's directory.
// Belongs here: whether it has all that the member knows. Never here: its contents (MartletImage.swift).

package import Member
internal import Storage

/// The file `db` of a data directory.
package enum MemberDatabase {
    /// Keeps the member that a database file belongs to from starting, as long as the result lives; nil if the file
    /// is no member's, as a snapshot or a copy.
    ///
    /// The file stands at the last checkpoint: what was acknowledged since is in the log alone. Its checksums lie
    /// beside it, so it is compared with them here: who reads the file by itself can't tell a changed value.
    /// - Throws: `refused` if the log has more than the file, or can't be read; `store` if the member runs, or if a
    ///   page is damaged.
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
            // A copy of the file alone would be taken with this page.
            throw .store(.corruptPage(page: page, reason: reason), directory: directory)
        } catch {
            throw .refused(
                "cannot tell whether the log beside \(path) has newer writes: \(error). To ignore the log, copy only "
                    + "the db file elsewhere and pass the copy")
        }
        guard !opened.hasChangesInLog else {
            let root = try DataLayout(directory).root
            throw .refused(
                "the log beside \(path) has newer writes than the file: nothing was changed. \"martlet export \(root) "
                    + "--output FILE\" writes all the data to a file for \"martlet snapshot restore\""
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
            // What was copied away has `db.meta` at the most.
            if Paths.resolved("\(folder)/db") == Paths.resolved(path),
                InputFile.isFile("\(folder)/db.meta"), InputFile.isFile("\(folder)/identity")
            {
                return folder
            }
        }
        return nil
    }
}
