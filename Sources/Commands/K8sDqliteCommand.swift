// K8sDqliteCommand.swift: the subcommands of k8s-dqlite's binary.
// Belongs here: their names, and what Martlet does for each. Never here: flags (FlagTable+K8sDqlite.swift).
// Source: k8s-dqlite, cmd/: version, migrator, completion, help; without a command it serves.

internal import Etcd
internal import Settings

/// What a command line of k8s-dqlite asks for.
enum K8sDqliteCommand: Equatable {
    /// Serve, with these flags.
    case serve([String])
    /// Only say something.
    case output(String)
    /// What is not there, and what to do instead.
    case refuse(String)

    init(_ arguments: [String]) {
        switch arguments.first {
        case "version": self = .output(versionText(calledBy: "martlet"))
        case "help": self = .output(HelpText.k8sDqlite())
        case "migrator":
            self = .refuse(
                """
                there is no migrator: use "martlet import" to read its backups, and "etcdctl snapshot save" to \
                make a backup
                """)
        case "completion": self = .refuse("shell completion is not supported")
        default:
            // The last one of a flag counts.
            let directory = FlagTable.k8sDqlite.first { $0.name == FlagTable.storageFlag }
            self = .serve(
                ["--\(FlagTable.storageFlag)=\(directory?.defaultText ?? "")"] + arguments)
        }
    }
}
