// SnapshotSaveCommand.swift: downloads a running member's database as an SQLite file.
// Belongs here: the request and the checksum. Never here: connections (Transport/Client), file naming (OutputFile).
// Source: etcdctl/README.md of etcd: its flags and variables, SNAPSHOT SAVE.

internal import Etcd
internal import Offline
internal import Storage
internal import Transport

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
                was acknowledged before the command started, but a member without a leader saves its local
                state, which may be older. Flags default to etcdctl's environment variables, such as
                ETCDCTL_ENDPOINTS.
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
    static func save(_ path: String, from endpoints: EndpointFlags) throws(CommandError) -> UInt64 {
        let output = try OutputFile(path, disk: PosixDisk())
        let (client, token) = try endpoints.connect()
        let request = SnapshotRequest.with { $0.wantsSQLite = true }
        try EndpointFlags.withClientErrors { () throws(ClientError) in
            try client.begin(Method.snapshot.path, request.encoded(), token: token)
        }
        let size = try MemberConnection.cancelingOnInterrupt(client) { () throws(CommandError) in
            try receive(from: client, into: output)
        }
        try output.finish(byteCount: size)
        return size
    }

    /// Writes the received parts and verifies the checksum; returns the length without the checksum.
    private static func receive(
        from client: GRPCClient, into output: OutputFile
    ) throws(CommandError) -> UInt64 {
        let digest = SHA256()
        var size: UInt64 = 0
        var progress: Progress?
        // The last part is the checksum, so each part is written only after the next one arrives.
        var last: [UInt8] = []
        while let message = try EndpointFlags.withClientErrors({ () throws(ClientError) in
            try client.next()
        }
        ) {
            let part: SnapshotPart
            do throws(WireError) {
                part = try SnapshotPart(decoding: message)
            } catch {
                throw .refused("cannot decode the server's response: \(error)")
            }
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
