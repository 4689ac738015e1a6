// TopCommand.swift: `martlet top`: who fills the store, and who asks for most.
// Belongs here: what is shown, and how often. Never here: the figures (Query/MemberFigures.swift).

internal import Glibc
internal import Offline

enum TopCommand {
    static let command = Command(
        words: ["top"],
        form: CommandForm(
            usage: "top",
            summary: """
                Shows the largest key prefixes with their writes per second, and the clients with the most
                requests to this member in the last minute. On a terminal it refreshes until Ctrl-C; otherwise
                it prints once.
                """,
            fileCount: 0,
            flags: [
                CommandFlag("interval", default: "5", "Refresh interval in seconds."),
                CommandFlag("lines", default: "15", "Number of prefixes and clients to show."),
            ] + ShellCommand.flags, shared: []),
        run: run)

    private static func run(_ flags: CommandFlags) throws(OfflineError) {
        let session = try ShellSession(flags)
        let interval = UInt32(try flags.integer("interval", in: 1...3600))
        let lines = try flags.integer("lines", in: 1...10_000)
        let isTerminal = isatty(STDOUT_FILENO) == 1
        repeat {
            // To the upper left, and all behind it away.
            if isTerminal { Console.write(Array("\u{1b}[H\u{1b}[2J".utf8)) }
            try session.query("SELECT * FROM prefixes ORDER BY bytes DESC LIMIT \(lines)")
            Console.say("")
            try session.query("SELECT * FROM clients ORDER BY requests DESC LIMIT \(lines)")
            if isTerminal { sleep(interval) }
        } while isTerminal
    }
}
