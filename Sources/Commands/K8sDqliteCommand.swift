// K8sDqliteCommand.swift: the subcommands of k8s-dqlite's binary.
// Belongs here: their names, and what Martlet does for each. Never here: flags (FlagTable+K8sDqlite.swift).
// Source: k8s-dqlite, cmd/: version, migrator, completion, help; without a command it serves.

internal import Etcd
internal import Settings

/// The action that a k8s-dqlite command line requests.
enum K8sDqliteCommand: Equatable {
    /// Serve, with these flags.
    case serve([String])
    /// Print this text and exit.
    case output(String)
    /// Fail with this message, because the subcommand is not supported.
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
            // The default goes first, because the last occurrence of a flag wins.
            let directory = FlagTable.k8sDqlite.first { $0.name == FlagTable.storageFlag }
            self = .serve(
                ["--\(FlagTable.storageFlag)=\(directory?.defaultText ?? "")"] + arguments)
        }
    }
}
