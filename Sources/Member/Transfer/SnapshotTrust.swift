// SnapshotTrust.swift: whether the next snapshot may reuse pages of the local database file.
// Belongs here: inferring that from failed attempts. Never here: transfers (SnapshotFetch.swift).
// Why: a transfer skips the pages that the local file seems to have already. If the file's records of its pages
// (checksums and log indexes) are corrupt too, the result never matches the sender's database, however often it is
// retried.

internal import Storage

/// Tracks, across the transfers of a process, whether the local database file can be trusted.
struct SnapshotTrust {
    private var failures = 0
    private var isDistrusted = false

    /// This many `busy` failures make the file distrusted; they usually mean that its pages seem newer than the peer's.
    private static let failuresMax = 3

    mutating func failed(_ error: StorageError) {
        switch error {
        case .corrupt, .corruptPage: isDistrusted = true
        case .busy:
            failures += 1
            if failures == Self.failuresMax { isDistrusted = true }
        case .tooLarge, .queueFull, .recovering, .changedInMemory, .disk, .unreadablePage,
            .incompatible,
            .unfinished, .occupied, .logDirectoryMismatch, .sqlite, .logDivergence:
            break
        }
    }

    /// Returns the local pages that the next attempt must not reuse.
    func untrustedPages(_ corruption: Corruption?) -> Corruption? {
        isDistrusted ? .everything : corruption
    }
}
