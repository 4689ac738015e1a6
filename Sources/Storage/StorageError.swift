// StorageError.swift: everything Storage can fail with, carrying what an operator needs.
// Belongs here: the cases. Never here: their texts on the wire (ErrorMap.swift).

internal import Glibc

/// A failure of the store.
///
/// Each case says how far the damage reaches.
public enum StorageError: Error, Equatable, Sendable {
    /// The disk refused; all that was acknowledged is durable.
    case disk(DiskError)
    /// A file holds bytes that no crash can explain. Never served, never repaired by guessing.
    case corrupt(file: String, offset: UInt64, reason: String)
    /// A page of the database failed its checksum; `page` counts from 1.
    case corruptPage(page: UInt32, reason: String)
    /// The format is newer or foreign.
    case incompatible(file: String, found: String)
    /// A store is being made in this directory, or the attempt to did not come to its end.
    case unfinished(directory: String)
    /// A store was to be made in a directory that holds something.
    case occupied(directory: String)
    /// A member's data directory and its log lie apart, and one is not there, or they are not of one member.
    case logDirectoryMismatch(reason: String)
    /// Another member has a different entry where this one's is committed: one of the disks went back in time.
    case logDivergence(index: UInt64, member: UInt64)
    /// SQLite returned an error that is not the caller's; the transaction was rolled back.
    case sqlite(code: Int32, message: String)
    /// The work exceeds a limit, and would do so again.
    case tooLarge(what: String)
    /// A bounded queue or table has no free slot now.
    case queueFull(what: String)
    /// The log has not been replayed far enough for readers.
    case recovering
    /// The cached copy of a page no longer matched its checksum and was dropped; the file's copy is read next time.
    case changedInMemory(page: UInt32)
    /// Other work on the store conflicts with this, or has superseded it.
    case busy(what: String)

    /// Whether the same may succeed later: nothing is broken, there was only no room.
    public var isTransient: Bool {
        switch self {
        case .tooLarge, .queueFull, .recovering, .changedInMemory, .busy: true
        case .disk(let error): error.isTransient
        case .corrupt, .corruptPage, .incompatible, .unfinished, .occupied, .logDirectoryMismatch,
            .logDivergence, .sqlite:
            false
        }
    }

    /// The same for one that is not tried again, as of a sync: it must not look like a full disk,
    /// which may be.
    var asPermanent: StorageError {
        guard case .disk(.full(let path)) = self else { return self }
        return .disk(.failed(path: path, operation: "sync", code: ENOSPC))
    }
}
