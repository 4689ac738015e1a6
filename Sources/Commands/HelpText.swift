// HelpText.swift: the text of --help, made from the flag table.
// Belongs here: layout. Never here: what a flag does (FlagTable*.swift).

internal import Offline
internal import Settings

enum HelpText {
    /// The flags that most members need, which are listed first.
    private static let common = [
        "name", "data-dir", "listen-client-urls", "advertise-client-urls", "listen-peer-urls",
        "initial-advertise-peer-urls", "martlet-members", "initial-cluster", "listen-metrics-urls",
        "auto-compaction-retention", "quota-backend-bytes", "martlet-backup-dir", "config-file",
    ]

    /// The whole text, with a final newline.
    static func full() -> String {
        let head = """
            Usage: martlet [flags]
                   martlet COMMAND [flags]
                   martlet --storage-dir DIR [flags]    replace k8s-dqlite; add --help for its flags

            \(Command.summary(of: Command.all))

            Without a command, runs one member of an etcd-compatible cluster. Each flag can also be set as an
            environment variable (ETCD_DATA_DIR for --data-dir) or as a key in the YAML file given by
            --config-file. Write flags as --flag value or --flag=value, and booleans as --flag or --flag=false.

            """
        let rest = FlagTable.all.filter { !common.contains($0.name) }
        var sections = [("Common flags", common.compactMap(FlagTable.flag(named:)))]
        sections += Flag.Group.allCases.map { group in
            (group.rawValue, rest.filter { $0.group == group && $0.support == .implemented })
        }
        sections.append(
            ("Flags of etcd without effect", rest.filter { $0.support != .implemented }))
        return head
            + sections.filter { !$0.1.isEmpty }.map { "\n\($0):\n" + $1.map(entry).joined() }
            .joined()
    }

    /// The help text when the program is invoked as k8s-dqlite.
    static func k8sDqlite() -> String {
        """
        Usage: k8s-dqlite [flags]

        Runs Martlet as a drop-in replacement for k8s-dqlite, on its storage directory. Martlet's own flags
        are also accepted, except those that the storage directory or the flags below determine.

        """ + FlagTable.k8sDqlite.map(entry).joined()
    }

    private static func entry(_ flag: Flag) -> String {
        var line = "  --\(flag.name)"
        if !flag.value.isBoolean { line += " <\(flag.value.placeholder)>" }
        if !flag.defaultText.isEmpty { line += " (default \(flag.defaultText))" }
        line += "\n      \(flag.help)"
        if !flag.formerNames.isEmpty {
            let names = flag.formerNames.map { "--\($0)" }.joined(separator: ", ")
            line += " Deprecated name: \(names)."
        }
        switch flag.support {
        case .implemented: break
        case .withoutEffect(let reason): line += " No effect: \(reason)."
        case .refused(let reason): line += " Refused: \(reason)."
        }
        return line + "\n"
    }
}
