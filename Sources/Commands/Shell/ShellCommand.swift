// ShellCommand.swift: `martlet shell`, which also replaces dqlite's shell when invoked as `dqlite`.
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
            fileCount: 0, takesMoreFiles: true, flags: flags, hidden: hiddenFlags),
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
                Console.finish(1)
            }
        })

    /// The flags of a `ShellSession`, which `martlet top` shares.
    static let flags =
        [
            CommandFlag(
                "servers", short: "s", default: "",
                help:
                    "Comma-separated node addresses, or file://cluster.yaml. Replaces --endpoints."),
            CommandFlag(
                "format", short: "f", default: "table",
                help: "Output format: table, json or csv."),
            CommandFlag(
                "timeout", default: "10s",
                help: "How long a member may take for each query, at most 1m."),
            CommandFlag(
                "local", default: "false",
                help:
                    "Read the member's local, possibly stale data without a leader. By default, reads are linearizable."
            ),
        ] + EndpointFlags.ofEtcdctl

    static let hiddenFlags = isDqlite ? [] : ["servers"]

    /// Whether this program was invoked as `dqlite`, in which case it mimics that shell.
    static let isDqlite = ProcessArguments.program.split(separator: "/").last == "dqlite"

    /// Prints an error with control characters escaped, since it may quote stored data or user input.
    private static func printError(_ error: CommandError) {
        Console.warn("Error: " + RowText.readable(Bytes("\(error)"), keepsLines: true))
    }

    private static func run(_ flags: CommandFlags) throws(CommandError) {
        let session = try ShellSession(flags)
        var words = flags.files
        // Drop DATABASE, which is ignored. A lone argument counts as DATABASE unless it looks like SQL or a command.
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

    /// Reads and runs commands from a terminal, a file or a pipe.
    private static func runInteractively(_ session: ShellSession) {
        let editor =
            isatty(STDIN_FILENO) == 1
            ? LineEditor(words: ShellSession.words, clearsOnInterrupt: !isDqlite) : nil
        if editor != nil, !isDqlite { CallInterrupt.install() }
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
        // An interactive user has seen the error; a script needs the exit status.
        if hasFailed, editor == nil { Console.finish(1) }
    }
}

/// Standard input when it is not a terminal.
private enum ScriptInput {
    /// After this pause a statement runs without a semicolon, since the program that wrote it may be awaiting its rows.
    private static let pauseMilliseconds: Int32 = 50

    /// - Parameter blocking: whether to wait for a line that has not begun to arrive.
    static func read(blocking: Bool) -> ShellInput {
        var input = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
        guard blocking || poll(&input, 1, pauseMilliseconds) != 0 else { return .paused }
        // Unbuffered, because poll cannot see bytes in a user-space buffer.
        var bytes = [UInt8]()
        var byte = UInt8(0)
        while Glibc.read(STDIN_FILENO, &byte, 1) == 1 {
            guard byte != UInt8(ascii: "\n") else {
                return .line(String(decoding: bytes, as: UTF8.self))
            }
            bytes.append(byte)
        }
        return bytes.isEmpty ? .end : .line(String(decoding: bytes, as: UTF8.self))
    }
}
