// StorageError+Advice.swift: what an operator can do about a store that failed.
// Belongs here: the advice. Never here: describing the error (Storage).

internal import Storage

extension StorageError {
    /// Describes the error and its remedy for the operator.
    package func advice(on directory: String) -> String {
        switch self {
        case .disk(.locked(let path)):
            "another process uses this data directory (\(path) is locked): stop it, or give this "
                + "one a --data-dir of its own"
        case .disk(let error) where error.isMediaError: mediaAdvice(on: directory)
        case .unreadablePage: mediaAdvice(on: directory)
        case .disk(let error) where error.isUnsupported:
            "\(error): this file system lacks what a data directory needs: use a local disk"
        case .disk(.denied):
            "\(self): make the data directory writable for this user, or readable if it is only exported"
        case .disk(.readOnly), .disk(.full):
            "\(self): make the data directory writable for this user, and check that it has free space"
        case .corrupt, .corruptPage:
            "\(self). Nothing was changed in \(directory). In a multi-member cluster, "
                + "move it away and start with --initial-cluster-state=existing: the member "
                + "rejoins. In a single-node cluster, restore a backup"
        default: "\(self)"
        }
    }

    private func mediaAdvice(on directory: String) -> String {
        "\(self). Check the disk with dmesg and smartctl; if it has recovered, restart. Otherwise, in a "
            + "multi-member cluster, create an empty \(directory) on another disk and start with "
            + "--initial-cluster-state=existing: the member rejoins. In a single-node cluster, restore a backup"
    }
}
