// StorageError+Description.swift: the operator-facing message for each storage error.
// Belongs here: message texts, with file and offset. Never here: suggested remedies (StorageError+Advice.swift).

import Glibc

extension DiskError: CustomStringConvertible {
    /// A one-line message that includes the path.
    public var description: String {
        switch self {
        case .notFound(let path): "\(path): no such file or directory"
        case .full(let path): "\(path): no space left on device"
        case .denied(let path, let operation): "\(path): permission denied (\(operation))"
        case .readOnly(let path): "\(path): read-only file system"
        case .locked(let path): "\(path): locked by another process"
        case .failed(let path, let operation, _) where isMediaError:
            "\(path): input/output error (\(operation)): the disk cannot read or write part of this file"
        case .failed(let path, let operation, let code):
            "\(path): \(String(cString: strerror(code))) (\(operation), errno \(code))"
        }
    }
}

extension StorageError: CustomStringConvertible {
    /// A message for the operator, with the file and offset where known.
    public var description: String {
        switch self {
        case .disk(let error): "\(error)"
        case .corrupt(let file, let offset, let reason):
            "\(file) is corrupt at offset \(offset): \(reason)"
        case .corruptPage(let page, let reason):
            "page \(page) of the database file db (offset \(UInt64(max(page, 1) - 1) * 4096)) is corrupt: "
                + reason
        case .unreadablePage(let page, let cause):
            "page \(page) of the database file db (offset \(UInt64(max(page, 1) - 1) * 4096)) cannot be read: "
                + cause.description
        case .incompatible(let file, let found): "\(file) was written by another version: \(found)"
        case .logDivergence(let index, let member):
            "log divergence: \(member == 0 ? "a peer" : "member \(String(member, radix: 16))") and this member have "
                + "committed different entries at or before index \(index)"
        case .unfinished(let directory):
            "\(directory) is incomplete: a restore, an import or a recovery did not finish. "
                + "Run it again with the same flags"
        case .occupied(let directory):
            "data directory \(directory) is not empty: nothing was changed. Use a new directory, or move "
                + "its contents away"
        case .logDirectoryMismatch(let reason): reason
        case .sqlite(let code, let message): "SQLite error \(code): \(message)"
        case .tooLarge(let what): "too large: \(what)"
        case .queueFull(let what): "full: \(what)"
        case .recovering: "recovery is not complete"
        case .changedInMemory(let page): "page \(page) had changed in memory"
        case .busy(let what): "busy: \(what)"
        }
    }
}
