// Commands.swift: the table of subcommands.
// Belongs here: the table and its lookup. Never here: the implementation of a command, layout (HelpText.swift).

internal import Offline
internal import Settings

/// The commands for one task.
struct CommandGroup: Sendable {
    let title: String
    let commands: [Command]

    // The compiler that cross-builds for arm64 cannot type-check a long chain of concatenations.
    private init(_ title: String, of lists: [Command]...) {
        self.title = title
        commands = Array(lists.joined())
    }

    /// In the order of `--help`.
    static let all = [
        CommandGroup(
            "Set up a cluster", of: [CreateCommand.command, JoinCommand.command], TokenCommands.all,
            [EnvCommand.command], ConfigCommands.all, [CheckCommand.command]),
        CommandGroup("Give applications access", of: CACommands.all, QuotaCommands.all),
        CommandGroup(
            "Monitor",
            of: [StatusCommand.command, EventsCommand.command],
            [TopCommand.command, ShellCommand.command]),
        CommandGroup(
            "Back up and restore", of: EncryptionCommands.all, ClusterArchiveCommands.all,
            BackupCommands.all, [ClusterRestoreCommand.command, RecoverCommand.command],
            [SnapshotSaveCommand.command, SnapshotStatusCommand.command, RestoreCommand.command]),
        CommandGroup(
            "Undo a mistake",
            of: [HistoryCommand.command, DiffCommand.command, UndoCommand.command]),
        CommandGroup(
            "Move from etcd, or to a standby", of: [ImportCommand.command, ExportCommand.command],
            RelayCommands.all, [PromoteCommand.command, RollbackCommand.command],
            [DemoteCommand.command, ResyncCommand.command]),
        CommandGroup(
            "Start and scale members that are configured by flags", of: MembersCommand.all),
        CommandGroup(
            "Keep the CA offline", of: [InitCommand.command], CertCommand.all,
            [AdoptCommand.command]),
        CommandGroup(
            "Return to an old release", of: [FormatCommand.command, DowngradeCommand.command]),
    ]
}

extension Command {
    static let all = CommandGroup.all.flatMap(\.commands)

    /// The commands of etcdctl that a new user is most likely to try here.
    private static let etcdctlCommands: Set = [
        "get", "put", "del", "txn", "watch", "lease", "member", "endpoint", "user", "role", "auth",
    ]

    enum Request {
        case run(Command, arguments: [String])
        /// Help text for standard output.
        case help(String)
        /// Arguments for the server's flag parser, which also reports unknown words.
        case serve([String])
    }

    /// Reads the first words of a command line.
    ///
    /// - Throws: `usage` if they resemble a command, or begin one, but name none.
    static func request(_ arguments: [String]) throws(CommandError) -> Request {
        guard let first = arguments.first, !first.hasPrefix("-") else { return .serve(arguments) }
        let rest = Array(arguments.dropFirst())
        if first == "version", rest.isEmpty { return .serve(["--version"]) }
        if first == "help" {
            if rest == ["commands"] { return .help(HelpText.commands()) }
            if rest == ["flags"] { return .help(HelpText.serverFlags()) }
            return try request(rest.drop { ["help", "version"].contains($0) } + ["--help"])
        }
        for command in all where arguments.starts(with: command.words) {
            return .run(command, arguments: Array(arguments.dropFirst(command.words.count)))
        }
        for command in all where command.aliases.contains(first) {
            return .run(command, arguments: rest)
        }
        guard !etcdctlCommands.contains(first) else {
            throw .usage("\"\(first)\" is a command of etcdctl, which works with Martlet unchanged")
        }
        let family = all.filter { $0.words[0] == first }
        if !family.isEmpty, ["--help", "-help", "-h"].contains(rest.first) {
            return .help(HelpText.list(family))
        }
        let typed = Array(arguments.prefix(2).prefix { !$0.hasPrefix("-") })
        let meant = suggestions(for: typed, in: family).map { "\"martlet \($0)\"" }
        guard meant.isEmpty else {
            throw .usage("unknown command; did you mean \(meant.joined(separator: " or "))?")
        }
        guard family.isEmpty else { throw .usage(HelpText.list(family)) }
        return .serve(arguments)
    }

    /// The commands that one or two mistyped words may stand for.
    ///
    /// - Parameter family: the commands that begin with the first word.
    private static func suggestions(for typed: [String], in family: [Command]) -> [String] {
        func ending(like word: String, in commands: [Command]) -> [String] {
            let nearest = Spelling.nearest(to: word, among: commands.compactMap(\.words.last))
            return commands.filter { $0.words.last == nearest }.map(\.spec.name)
        }
        guard family.isEmpty else {
            return typed.dropFirst().flatMap { ending(like: $0, in: family) }
        }
        let firstWords = all.map { $0.words[0] } + ["help", "version"]
        // The user may have left out the first word, as in "martlet restore".
        guard !all.contains(where: { $0.words.last == typed[0] }),
            let first = Spelling.nearest(to: typed[0], among: firstWords)
        else { return ending(like: typed[0], in: all) }
        let members = all.filter { $0.words.count > 1 && $0.words[0] == first }
        let whole = typed.dropFirst().flatMap { ending(like: $0, in: members) }
        return whole.isEmpty ? [first] : whole
    }
}
