// HelpText.swift: the text of --help, made from the tables of commands and flags.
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

    /// The commands of ordinary life, which the overview lists.
    private static let everyday: Set = [
        "cluster create", "cluster join", "token create", "env", "config set", "config list",
        "ca status", "ca issue", "ca renew", "ca withdraw", "ca rotate", "quota set", "status",
        "events", "top", "shell", "backup encrypt", "backup check", "backup now", "backup list",
        "backup verify", "cluster restore", "recover", "history", "diff", "undo", "import",
        "forward on", "promote", "rollback",
    ]
    private static let listTitle = "Commands (each has its own --help):"

    /// What `--help` shows on a terminal: at most 60 lines of 100 columns.
    static func overview() -> String {
        let groups = grouped { everyday.contains($0.name) ? ["  \($0.name)", $0.purpose] : nil }
        return """
            Martlet is a replicated key-value store that replaces etcd. Use etcdctl to read and write keys.

            Usage: martlet COMMAND [flags]
                   martlet [flags]    run a member; without flags, a single node on localhost:2379

            \(groups)

            More help
              martlet COMMAND --help    what a command does, and its flags
              martlet help commands     all commands
              martlet help flags        the flags of a member, which include etcd's
            """
    }

    /// What `--help` shows to programs, which search it for flags; with a final newline.
    static func full() -> String {
        """
        Usage: martlet [flags]
               martlet COMMAND [flags]
               martlet --storage-dir DIR [flags]    replace k8s-dqlite; add --help for its flags

        \(commands())

        \(serverFlags())
        """
    }

    /// All commands, grouped by task.
    static func commands() -> String { "\(listTitle)\n\n\(grouped(row))" }

    static func list(_ commands: [Command]) -> String {
        ([listTitle] + TextTable.lines(commands.map { row($0.spec) })).joined(separator: "\n")
    }

    private static func row(_ spec: CommandSpec) -> [String] {
        ["  martlet \(spec.usage)", spec.purpose]
    }

    /// One table with a heading for each task; it omits commands for which `cells` returns nil.
    private static func grouped(_ cells: (CommandSpec) -> [String]?) -> String {
        let groups = CommandGroup.all.map { ($0.title, $0.commands.map(\.spec).compactMap(cells)) }
        var lines = TextTable.lines(groups.flatMap(\.1))[...]
        return groups.filter { !$0.1.isEmpty }.map { title, rows in
            defer { lines.removeFirst(rows.count) }
            return ([title] + lines.prefix(rows.count)).joined(separator: "\n")
        }.joined(separator: "\n\n")
    }

    /// The flags of a member, with a final newline.
    static func serverFlags() -> String {
        let head = """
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
