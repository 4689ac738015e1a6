// SnapshotSaveCommand.swift: downloads a running member's database as an SQLite file.
// Belongs here: the request and the checksum. Never here: connections (Transport/Client), file naming (OutputFile).
// Source: etcdctl/README.md of etcd: its flags and variables, SNAPSHOT SAVE.

internal import Etcd
internal import Offline
internal import Storage

/// `martlet snapshot save FILE`.
enum SnapshotSaveCommand {
    static let command = Command(
        words: ["snapshot", "save"],
        spec: CommandSpec(
            usage: "snapshot save FILE",
            purpose: "save a running member's database",
            summary: """
                Saves a running member's database as an SQLite file, for "martlet snapshot restore" and sqlite3.
                Use "etcdctl snapshot save" for a file in etcd's format. The snapshot contains every write that
                was acknowledged before the command started, unless no endpoint serves: it then has one
                member's local state, which may be older. Flags default to etcdctl's environment variables,
                such as ETCDCTL_ENDPOINTS.
                """,
            fileCount: 1,
            flags: EndpointFlags.all),
        run: run)

    private static func run(_ flags: CommandFlags) throws(CommandError) {
        let path = flags.files[0]
        let size = try save(path, from: EndpointFlags(flags))
        let kind = try SnapshotFile(path: path).kind
        Console.printLine(
            "saved \(path): \(size) bytes and their checksum"
                + (kind == .etcd
                    ? "; the server is not Martlet, so the file is in etcd's format" : ""))
    }

    /// Fetches the store into a file; returns its length without the checksum.
    static func save(
        _ path: String, from endpoints: EndpointFlags, as format: SnapshotFormat = .sqlite
    ) throws(CommandError) -> UInt64 {
        let output = try OutputFile(path, disk: PosixDisk())
        let client = ClusterClient(endpoints, awaitsRecovery: false)
        var wasLeaderless = try isLeaderless(client)
        for _ in endpoints.urls.dropFirst() where wasLeaderless && client.obstacle == nil {
            client.skipMember()
            wasLeaderless = try isLeaderless(client)
        }
        let asked = client.currentURL
        let size = try receive(format, from: client, into: output)
        if client.currentURL != asked { wasLeaderless = try isLeaderless(client) }
        try output.finish(byteCount: size)
        if let obstacle = client.obstacle
            ?? (wasLeaderless ? "a member without a leader" : nil)
        {
            Console.warn(
                RowText.line("martlet: the saved state may be old, because it is from \(obstacle)"))
        }
        return size
    }

    /// A member passes health checks for an election timeout after losing its leader, but already sends local state.
    private static func isLeaderless(_ client: ClusterClient) throws(CommandError) -> Bool {
        (try client.call(.status, StatusRequest.empty) as StatusResponse).leader == 0
    }

    /// Writes the received parts and verifies the checksum; returns the length without the checksum.
    private static func receive(
        _ format: SnapshotFormat, from client: ClusterClient, into output: OutputFile
    ) throws(CommandError) -> UInt64 {
        let digest = SHA256()
        var size: UInt64 = 0
        var progress: Progress?
        // The last part is the checksum, so each part is written only after the next one arrives.
        var last: [UInt8] = []
        let request = SnapshotRequest.with {
            $0.wantsSQLite = format == .sqlite
            $0.wantsEtcd = format == .etcd
        }
        try client.stream(.snapshot, request, hasTimeout: false) {
            (part: SnapshotPart) throws(CommandError) in
            if !last.isEmpty {
                try output.write(last, at: size)
            }
            digest.update(last)
            size += UInt64(last.count)
            last = part.blob.array
            let shown =
                progress
                ?? Progress("receiving", total: part.remainingBytes + UInt64(last.count))
            shown.update(size)
            progress = shown
        }
        guard size > 0, digest.finish() == last else {
            throw .refused(
                "the snapshot is incomplete or was corrupted in transit: nothing was saved")
        }
        progress?.finish("\(size) bytes")
        return size
    }
}
