// FileOwner.swift: makes files that root creates in another user's directory belong to that user.
// Belongs here: finding the owner, and chown of new files. Never here: changing existing files.

import Glibc

/// A user and a group.
public struct FileOwner: Equatable, Sendable {
    private let user: uid_t
    private let group: gid_t

    /// Takes the owner of the first path that exists; nil unless this process is root and the owner is another user.
    public init?(ofFirst paths: [String]) {
        var status = stat()
        guard geteuid() == 0, paths.contains(where: { stat($0, &status) == 0 }), status.st_uid != 0
        else { return nil }
        user = status.st_uid
        group = status.st_gid
    }

    /// Changes the owner of a directory or link that this process has just created.
    ///
    /// Errors are ignored: root may lack CAP_CHOWN, for example in a container.
    public func changeOwner(_ path: String) {
        _ = lchown(path, user, group)
    }

    /// Creates an empty file for this owner unless it exists; errors are left for the subsequent open to report.
    func createFile(_ path: String) {
        let descriptor = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { return }
        _ = fchown(descriptor, user, group)
        close(descriptor)
    }
}
