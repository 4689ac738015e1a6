// Commands.swift: the table of subcommands.
// Belongs here: the table and its lookup. Never here: the implementation of a command.

internal import Offline

extension Command {
    /// In the order of `--help`.
    static let all = Array(groups.joined())

    // The compiler that cross-builds for arm64 cannot type-check a long chain of concatenations.
    private static let groups: [[Command]] = [
        [StatusCommand.command, EventsCommand.command, TopCommand.command],
        [ShellCommand.command, CheckCommand.command], ConfigCommands.all,
        [CreateCommand.command, JoinCommand.command, ClusterRestoreCommand.command],
        TokenCommands.all, CACommands.all,
        [EnvCommand.command, InitCommand.command], MembersCommand.all, CertCommand.all,
        QuotaCommands.all,
        [SnapshotSaveCommand.command, SnapshotStatusCommand.command, RestoreCommand.command],
        BackupCommands.all, ClusterArchiveCommands.all, EncryptionCommands.all,
        [HistoryCommand.command, DiffCommand.command, UndoCommand.command],
        RelayCommands.all,
        [PromoteCommand.command, RollbackCommand.command, DemoteCommand.command],
        [ResyncCommand.command, RecoverCommand.command],
        [ImportCommand.command, ExportCommand.command],
        [FormatCommand.command, DowngradeCommand.command],
    ]

    /// The section of `--help` that lists `commands`.
    static func summary(of commands: [Command]) -> String {
        let rows = commands.map { ["  martlet \($0.spec.usage)", $0.spec.purpose] }
        return (["Commands (each has its own --help):"] + TextTable.lines(rows)).joined(
            separator: "\n")
    }

    enum Request {
        case run(Command, arguments: [String])
        /// Help text for standard output.
        case help(String)
        /// Arguments for the server's flag parser, which also reports unknown words.
        case serve([String])
    }

    /// Reads the first words of a command line.
    ///
    /// - Throws: `usage` if the first word names a command group, but no subcommand of it follows.
    static func request(_ arguments: [String]) throws(CommandError) -> Request {
        guard let first = arguments.first, !first.hasPrefix("-") else { return .serve(arguments) }
        let rest = Array(arguments.dropFirst())
        if first == "version", rest.isEmpty { return .serve(["--version"]) }
        if first == "help" {
            return try request(rest.drop { ["help", "version"].contains($0) } + ["--help"])
        }
        for command in all where arguments.starts(with: command.words) {
            return .run(command, arguments: Array(arguments.dropFirst(command.words.count)))
        }
        for command in all where command.aliases.contains(first) {
            return .run(command, arguments: rest)
        }
        let group = all.filter { $0.words[0] == first }
        guard !group.isEmpty else { return .serve(arguments) }
        guard ["--help", "-help", "-h"].contains(rest.first) else {
            throw .usage(summary(of: group))
        }
        return .help(summary(of: group))
    }
}
