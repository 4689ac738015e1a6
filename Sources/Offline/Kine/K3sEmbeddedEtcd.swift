// K3sEmbeddedEtcd.swift: recognizes the embedded etcd of a k3s server, which takes precedence over its SQLite file.
// Belongs here: which datastore in server/db k3s uses. Never here: reading either (KineSource.swift, Migration/).
// Source: k3s, assignManagedDriver in pkg/cluster/managed.go, and IsInitialized and nameFile in pkg/etcd/etcd.go.

internal import Member
internal import Storage

/// The directory `server/db/etcd` of a k3s server.
package enum K3sEmbeddedEtcd {
    /// Whether an etcd data directory belongs to k3s, which keeps the member's name in a file there.
    package static func isDataDirectory(_ path: String) -> Bool {
        InputFile.isFile("\(path)/name") && InputFile.isDirectory("\(path)/member/wal")
    }

    /// Throws if a source is a SQLite file that k3s no longer uses, or the directory above k3s's embedded etcd.
    ///
    /// - Parameter source: a database file, or a directory that has none.
    static func checkNotSuperseded(_ source: String, disk: any Disk) throws(CommandError) {
        guard let path = Paths.resolved(source) else { return }
        if isDataDirectory("\(path)/etcd") {
            throw .refused("\(source) holds the embedded etcd of k3s. \(advice("\(path)/etcd"))")
        }
        // The prefix also covers state.db.migrated, which k3s leaves when it converts a server to etcd.
        guard InputFile.isFile(path),
            path.split(separator: "/").last?.hasPrefix("state.db") == true
        else { return }
        let etcd = "\(DataDirectory.parent(of: path))/etcd"
        // This is k3s's own test. Unlike `isDirectory`, it fails if the directory cannot be searched.
        guard try InputFile.exists("\(etcd)/member/wal", disk) else { return }
        throw .refused(
            """
            \(source) is stale: k3s ignores it and uses the embedded etcd beside it. \(advice(etcd)). To read \
            the stale data anyway, copy the file and its -wal file to another directory
            """)
    }

    private static func advice(_ etcd: String) -> String {
        "For the current data, run \"martlet import\" on \(etcd.shellWord)"
    }
}
