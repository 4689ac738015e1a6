// DataDirectory+Superseded.swift: a directory whose store must not be served, because a peer has the cluster's data.
// Belongs here: the marker file, and preserving the old store when the member rejoins. Never here: what counts as
// evidence (Supersession.swift).

package import Storage

extension DataDirectory {
    /// The marker file, which contains a description of the `Supersession`.
    package var supersededPath: String { "\(path)/SUPERSEDED" }

    private static let evidenceBytesMax: UInt64 = 4096

    /// The reason that an earlier process recorded in the marker file; nil if there is no marker.
    package func supersession() throws(StorageError) -> String? {
        try onDisk { () throws(DiskError) -> String? in
            guard try disk.exists(supersededPath) else { return nil }
            let text = try disk.text(of: supersededPath, bytesMax: Self.evidenceBytesMax)
            return String(text.prefix { !$0.isNewline })
        }
    }

    package func record(_ supersession: Supersession) throws(StorageError) {
        try onDisk { () throws(DiskError) in
            try disk.replace(supersededPath, with: "\(supersession)\n")
        }
    }

    /// Renames the database to preserve it, and leaves the directory in a state from which the member can only rejoin.
    ///
    /// The marker is removed last, so that the next start repeats the operation after a crash. If the directory still
    /// has an identity, the caller must first apply the whole log to the database.
    ///
    /// - Returns: the new path of the database; nil if it was empty.
    package func setSupersededStoreAside() throws(StorageError) -> String? {
        try removeIdentity(because: try supersession() ?? "")
        let kept = try onDisk { () throws(DiskError) -> String? in
            let database = "\(path)/db"
            guard try disk.exists(database), try disk.open(database, create: false).size() > 0
            else { return nil }
            var number = 1
            while try disk.exists("\(path)/superseded-\(number).db") { number += 1 }
            let kept = "\(path)/superseded-\(number).db"
            try disk.rename(database, to: kept)
            try disk.syncDirectory(path)
            return kept
        }
        try removeStore()
        try onDisk { () throws(DiskError) in
            try disk.remove(supersededPath)
            try disk.syncDirectory(path)
        }
        return kept
    }
}
