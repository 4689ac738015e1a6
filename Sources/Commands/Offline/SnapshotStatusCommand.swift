// SnapshotStatusCommand.swift: verifies a snapshot file and prints its statistics.
// Belongs here: the output columns. Never here: computing them (MartletImage, EtcdStore).
// Source: etcdutl/README.md of etcd, SNAPSHOT STATUS.

internal import Offline

/// `martlet snapshot status FILE`.
enum SnapshotStatusCommand {
    static let command = Command(
        words: ["snapshot", "status"],
        spec: CommandSpec(
            usage: "snapshot status FILE",
            purpose: "describe and verify a snapshot",
            summary: """
                Shows the checksum, revision, live keys, size and version of a Martlet or etcd snapshot.
                Verifies the whole file: its pages, their order, and the trailing checksum if there is one.
                """,
            fileCount: 1,
            flags: [
                CommandFlag(
                    "format", short: "f", formerly: ["write-out", "w"], default: "simple",
                    help: "Output format: simple, table or json."), BackupSource.keyFlag,
            ]),
        run: run)

    private static func run(_ flags: CommandFlags) throws(CommandError) {
        guard let format = WriteOutFormat(rawValue: flags.text("format").lowercased()) else {
            throw .usage("--format: expected simple, table or json")
        }
        let snapshot = try BackupSource(flags, allowsPlain: true).snapshot(flags.files[0])
        if snapshot.checksum != nil { try snapshot.checkIntegrity(isQuiet: true) }
        let summary: MartletImage.Summary
        switch snapshot.kind {
        case .martlet:
            let image = try MartletImage(snapshot.file)
            try image.verify()
            summary = try image.summary()
        case .etcd:
            summary = try EtcdStore(snapshot.file).verify(isQuiet: true)
        }
        let row = OutputRow(fields: [
            .init(key: "hash", title: "HASH", value: .hash(summary.hash)),
            .init(key: "revision", title: "REVISION", value: .number(summary.revision)),
            .init(key: "totalKey", title: "TOTAL KEYS", value: .number(summary.totalKeys)),
            .init(key: "totalSize", title: "TOTAL SIZE", value: .size(summary.totalSize)),
            .init(key: "version", title: "VERSION", value: .text(summary.version)),
        ])
        Console.printLine(row.rendered(format))
    }
}
