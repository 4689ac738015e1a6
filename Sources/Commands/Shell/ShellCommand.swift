// ShellCommand.swift: `martlet shell`, and `dqlite` in the place of the shell of that name.
// Belongs here: its command line, reading commands. Never here: what each command does (ShellSession.swift).
// Source: the command line of go-dqlite's shell, observed: what it prints, and where.

internal import Etcd
internal import Glibc
internal import Machine
internal import Offline

/// `martlet shell [DATABASE] [COMMAND]`.
enum ShellCommand {
    static let command = Command(
        words: ["shell"],
        spec: CommandSpec(
            usage: "shell [DATABASE] [COMMAND]",
            purpose: "query the store with SQL",
            summary: """
                Runs a read-only SQL query, or a command such as .cluster, against a running member. Without COMMAND
                it starts an interactive shell. DATABASE is ignored; it is accepted for scripts written for dqlite.
                .help lists the commands and tables. Flags default to etcdctl's environment variables, or to
                the member on this machine.
                """,
            fileCount: 0, takesMoreFiles: true, flags: flags, shared: []),
        run: { flags in
            do throws(CommandError) {
                try ShellCommand.run(flags)
            } catch {
                ShellCommand.printError(error)
                if isDqlite || error.exitStatus == 2 {
                    Console.warn(
                        "usage: martlet shell [flags] [DATABASE] [COMMAND]; see martlet shell --help"
                    )
                }
                exit(1)
            }
        })

    /// Those of a session, whatever is asked in it.
    static let flags =
        [
            CommandFlag(
                "servers", short: "s", default: "",
                "Comma-separated node addresses, or file://cluster.yaml. Replaces --endpoints."),
            CommandFlag(
                "format", short: "f", default: "tabular", "Output format: tabular, json or csv."),
            CommandFlag(
                "timeout", default: "10000",
                "Timeout for each command in milliseconds, at most 60000."),
            CommandFlag(
                "local", default: "false",
                "Read the member's local, possibly stale data without a leader. By default, reads are linearizable."
            ),
        ] + EndpointFlags.all

    /// Whether this program is called by the name of dqlite's shell, whose behavior it then keeps.
    static let isDqlite = ProcessArguments.program.split(separator: "/").last == "dqlite"

    /// What SQLite and members say may quote what somebody stored or typed.
    private static func printError(_ error: CommandError) {
        Console.warn("Error: " + RowText.readable(Bytes("\(error)"), keepsLines: true))
    }

    private static func run(_ flags: CommandFlags) throws(CommandError) {
        let session = try ShellSession(flags)
        var words = flags.files
        // Who types one thing alone means the store that there is.
        if words.count == 2
            || words.first?.contains(where: { $0 == "." || $0.isWhitespace }) == false
                && (isDqlite || words != ["help"])
        {
            words.removeFirst()
        }
        guard words.count <= 1 else {
            throw .usage("accepts a DATABASE and a COMMAND: put quotes around SQL")
        }
        guard let text = words.first else { return runInteractively(session) }
        for statement in StatementReader.statements(in: text) { try session.run(statement) }
    }

    /// Takes commands from a person, or from a file or a pipe.
    private static func runInteractively(_ session: ShellSession) {
        let editor =
            isatty(STDIN_FILENO) == 1
            ? LineEditor(words: ShellSession.words, clearsOnInterrupt: !isDqlite) : nil
        if editor != nil, !isDqlite { session.connection.cancelCallsOnInterrupt() }
        var reader = StatementReader()
        var hasFailed = false
        func run(_ statements: [String]) {
            for statement in statements where !session.shouldExit {
                do throws(CommandError) {
                    try session.run(statement)
                } catch {
                    printError(error)
                    hasFailed = true
                }
            }
        }
        while !session.shouldExit {
            let prompt = isDqlite ? "dqlite> " : reader.isContinued ? "    ...> " : "martlet> "
            switch editor?.read(prompt) ?? ScriptInput.read(blocking: !reader.isContinued) {
            case .line(let line) where isDqlite: run(StatementReader.statements(in: line))
            case .line(let line): run(editor == nil ? reader.add(scripted: line) : reader.add(line))
            case .interrupted: reader = StatementReader()
            case .paused: run(reader.finish())
            case .end:
                run(reader.finish())
                session.shouldExit = true
            }
        }
        // A person has seen it; a script looks at the status.
        if hasFailed, editor == nil { exit(1) }
    }
}

/// Standard input where it is no terminal.
private enum ScriptInput {
    /// A program that has written a statement without a semicolon may be waiting for its rows.
    private static let pauseMilliseconds: Int32 = 50

    /// - Parameter blocking: whether to wait for a line that has not begun to arrive.
    static func read(blocking: Bool) -> ShellInput {
        var input = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
        guard blocking || poll(&input, 1, pauseMilliseconds) != 0 else { return .paused }
        // Byte by byte, because poll would not see what a buffer holds.
        var (bytes, byte) = ([UInt8](), UInt8(0))
        while Glibc.read(STDIN_FILENO, &byte, 1) == 1 {
            guard byte != UInt8(ascii: "\n") else {
                return .line(String(decoding: bytes, as: UTF8.self))
            }
            bytes.append(byte)
        }
        return bytes.isEmpty ? .end : .line(String(decoding: bytes, as: UTF8.self))
    }
}
