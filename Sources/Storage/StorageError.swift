// StorageError.swift: all errors of the Storage module, with the details that an operator needs.
// Belongs here: the cases. Never here: their texts on the wire (ErrorMap.swift).

internal import Glibc

/// A failure of the store.
public enum StorageError: Error, Equatable, Sendable {
    /// A disk operation failed; all acknowledged writes are still durable.
    case disk(DiskError)
    /// A file or a received chunk is corrupt in a way that no crash can explain; its contents are never guessed.
    case corrupt(file: String, offset: UInt64, reason: String)
    /// A page of the database failed its checksum; `page` counts from 1.
    case corruptPage(page: UInt32, reason: String)
    /// The disk failed to return a page of the database; its bytes may be intact, and a later read may succeed.
    case unreadablePage(page: UInt32, cause: DiskError)
    /// The file is in a newer or unknown format.
    case incompatible(file: String, found: String)
    /// A store is being created in this directory, or its creation was interrupted.
    case unfinished(directory: String)
    /// A store cannot be created because the directory is not empty.
    case occupied(directory: String)
    /// The data directory and its separate log directory do not belong together, or one of them is missing.
    case logDirectoryMismatch(reason: String)
    /// Another member has committed different entries up to `index`, so disks were restored to an earlier state.
    ///
    /// `member` is 0 if it is unknown.
    case logDivergence(index: UInt64, member: UInt64)
    /// SQLite returned an error with this result code.
    case sqlite(code: Int32, message: String)
    /// The operation exceeds a size limit, and would exceed it again if retried unchanged.
    case tooLarge(what: String)
    /// A bounded queue or table has no free slot now.
    case queueFull(what: String)
    /// The store cannot serve reads yet, because it is still replaying the log at startup.
    case recovering
    /// The cached copy of a page no longer matched its checksum and was dropped; the file's copy is read next time.
    case changedInMemory(page: UInt32)
    /// The operation conflicts with other work on the store, or was superseded by it.
    case busy(what: String)

    /// Whether the error comes from a limit or a temporary condition, and leaves the store intact.
    public var isTransient: Bool {
        switch self {
        case .tooLarge, .queueFull, .recovering, .changedInMemory, .busy: true
        case .disk(let error): error.isTransient
        case .corrupt, .corruptPage, .unreadablePage, .incompatible, .unfinished, .occupied,
            .logDirectoryMismatch,
            .logDivergence, .sqlite:
            false
        }
    }

    /// This error in a form that is not retried: a full disk, normally transient, is turned into a failed sync.
    var asPermanent: StorageError {
        guard case .disk(.full(let path)) = self else { return self }
        return .disk(.failed(path: path, operation: "sync", code: ENOSPC))
    }
}
