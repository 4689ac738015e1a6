// HelpText.swift: the text of --help, made from the flag table.
// Belongs here: layout. Never here: what a flag does (FlagTable*.swift).

internal import Offline
internal import Settings

/// Writes what `martlet --help` prints.
enum HelpText {
    /// The whole text, with a final newline.
    static func full() -> String {
        var text = """
            Usage: martlet [flags]
                   martlet COMMAND [flags]
                   martlet --storage-dir DIR [flags]    replace k8s-dqlite; add --help for its flags

            Runs one member of an etcd-compatible cluster. Each flag can also be set as an environment
            variable (ETCD_DATA_DIR for --data-dir) or as a key in the YAML file given by --config-file.
            Write flags as --flag value or --flag=value, and booleans as --flag or --flag=false.

            """
        for group in Flag.Group.allCases {
            text += "\n\(group.rawValue):\n"
            for flag in FlagTable.all where flag.group == group { text += entry(flag) }
        }
        return text + "\n" + Command.summary + "\n"
    }

    /// What it prints where it is called as k8s-dqlite.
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
        switch flag.standing {
        case .implemented: break
        case .withoutEffect(let reason): line += " No effect: \(reason)."
        case .refused(let reason): line += " Refused: \(reason)."
        }
        return line + "\n"
    }
}
