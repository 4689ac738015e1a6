// Commands.swift: the commands besides serving, by name.
// Belongs here: the table, and finding one in it. Never here: what each does.

internal import Offline

extension Command {
    static let all =
        [
            SnapshotSaveCommand.command, SnapshotStatusCommand.command, RestoreCommand.command,
            ImportCommand.command, ExportCommand.command, RecoverCommand.command,
            FormatCommand.command, DowngradeCommand.command,
            ShellCommand.command, TopCommand.command,
        ] + MembersCommand.all

    /// The lines of `--help` that name the commands.
    static let summary =
        "Commands (each has its own --help):\n"
        + all.map { "  martlet \($0.form.usage)" }.joined(separator: "\n")

    /// The command that the arguments begin with; nil if they are the server's flags.
    ///
    /// - Throws: `usage` for a first word that is neither a flag nor a command.
    static func named(
        by arguments: [String]
    ) throws(OfflineError) -> (command: Command, rest: [String])? {
        guard let first = arguments.first, !first.hasPrefix("-") else { return nil }
        for command in all where arguments.starts(with: command.words) {
            return (command, Array(arguments.dropFirst(command.words.count)))
        }
        for command in all where command.aliases.contains(first) {
            return (command, Array(arguments.dropFirst()))
        }
        guard all.contains(where: { $0.words[0] == first }) else { return nil }
        throw .usage(summary)
    }
}
