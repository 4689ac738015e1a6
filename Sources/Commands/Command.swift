// Command.swift: a command of the program besides serving.
// Belongs here: running one, its exit status. Never here: what each does, which there are (Commands.swift).

internal import Offline

/// A command of the program besides serving.
struct Command: Sendable {
    /// Its words, "snapshot restore".
    let words: [String]
    /// Other one-word names, which the list of commands does not show.
    let aliases: [String]
    let spec: CommandSpec
    /// The exit status of any error, for a command whose other statuses have meanings of their own.
    private let failureStatus: Int32?
    let run: @Sendable (CommandFlags) throws(CommandError) -> Void

    init(
        words: [String], aliases: [String] = [], spec: CommandSpec, failureStatus: Int32? = nil,
        run: @escaping @Sendable (CommandFlags) throws(CommandError) -> Void
    ) {
        (self.words, self.spec, self.run) = (words, spec, run)
        (self.aliases, self.failureStatus) = (aliases, failureStatus)
    }

    /// Runs it; returns the process's exit status.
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
