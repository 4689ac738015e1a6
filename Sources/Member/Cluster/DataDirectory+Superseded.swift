// DataDirectory+Superseded.swift: a directory whose store must not be served, because a peer has the cluster's data.
// Belongs here: the marker file, and keeping the store when the member rejoins. Never here: what counts as evidence
// (Supersession.swift).

package import Storage

extension DataDirectory {
    /// The marker file, whose text is the evidence.
    package var supersededPath: String { "\(path)/SUPERSEDED" }

    private static let evidenceBytesMax: UInt64 = 4096

    /// The evidence that an earlier process has recorded; nil if there is none.
    package func supersession() throws(StorageError) -> String? {
        try onDisk { () throws(DiskError) -> String? in
            guard try disk.exists(supersededPath) else { return nil }
            let text = try disk.text(of: supersededPath, bytesMax: Self.evidenceBytesMax)
            return String(text.prefix { !$0.isNewline })
        }
    }

    /// Records the evidence; durable when it returns.
    package func record(_ supersession: Supersession) throws(StorageError) {
        try onDisk { () throws(DiskError) in
            try disk.replace(supersededPath, with: "\(supersession)\n")
        }
    }

    /// Keeps the database under another name, and leaves a directory that can only rejoin.
    ///
    /// The marker goes last, so that the next start repeats what a crash has interrupted. While the directory has an
    /// identity, the caller has to write the whole log into the database first.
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
