// Command.swift: a subcommand of the `martlet` executable.
// Belongs here: running a command, its exit status. Never here: implementations, the list of commands (Commands.swift).

internal import Offline

struct Command: Sendable {
    /// The command's name, such as `["snapshot", "restore"]`.
    let words: [String]
    /// Other one-word names, which the list of commands does not show.
    var aliases: [String] = []
    let spec: CommandSpec
    /// If set, the exit status for every error; for commands that give other statuses their own meaning.
    var failureStatus: Int32?
    let run: @Sendable (CommandFlags) throws(CommandError) -> Void

    /// Parses the arguments and runs the command; returns the process's exit status.
    func execute(_ arguments: [String]) -> Int32 {
        do throws(CommandError) {
            let flags = try CommandFlags(arguments, spec: spec)
            if flags.wantsHelp {
                Console.printLine(spec.help)
                return 0
            }
            try run(flags)
            return 0
        } catch {
            Console.warn("martlet: \(error)")
            return failureStatus ?? error.exitStatus
        }
    }
}
