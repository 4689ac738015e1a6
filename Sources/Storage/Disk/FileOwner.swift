// FileOwner.swift: the user who gets the files that root creates in that user's directory.
// Belongs here: finding the owner, and handing new files over. Never here: changing files that existed before.

import Glibc

/// A user and a group.
public struct FileOwner: Equatable, Sendable {
    private let user: uid_t
    private let group: gid_t

    /// The owner of the first of the paths that exists; nil unless this process is root and that owner is not.
    public init?(ofFirst paths: [String]) {
        var status = stat()
        guard geteuid() == 0, paths.contains(where: { stat($0, &status) == 0 }), status.st_uid != 0
        else { return nil }
        (user, group) = (status.st_uid, status.st_gid)
    }

    /// Hands over a directory or link that this process has just created.
    ///
    /// Root without the right to do so, as in a container that dropped it, keeps the file.
    public func changeOwner(_ path: String) {
        _ = lchown(path, user, group)
    }

    /// Creates an empty file for this owner unless the name is taken; whoever opens it next reports any error.
    func createFile(_ path: String) {
        let descriptor = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { return }
        _ = fchown(descriptor, user, group)
        close(descriptor)
    }
}
