// ShellCommand.swift: `martlet shell`, and `dqlite` in the place of the shell of that name.
// Belongs here: its command line, reading commands. Never here: what each command does (ShellSession.swift).
// Source: the command line of go-dqlite's shell, observed: what it prints, and where.

internal import Etcd
internal import Glibc
internal import Offline
internal import Query

/// `martlet shell [DATABASE] [COMMAND]`.
enum ShellCommand {
    static let command = Command(
        words: ["shell"],
        form: CommandForm(
            usage: "shell [DATABASE] [COMMAND]",
            summary: """
                Runs a read-only SQL query, or a command such as .cluster, against a running member. Without COMMAND
                it starts an interactive shell. DATABASE is ignored; it is accepted for scripts written for dqlite.
                .help lists the commands and tables. Unset flags default to etcdctl's environment variables.
                """,
            fileCount: 0, takesMoreFiles: true, flags: flags, shared: []),
        run: { flags in
            do throws(OfflineError) {
                try ShellCommand.run(flags)
            } catch {
                ShellCommand.complain(error)
                Console.warn(
                    "usage: martlet shell [flags] [DATABASE] [COMMAND]; see martlet shell --help")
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

    /// Whether a program of this name is to be the shell.
    static func isMeant(by path: String) -> Bool { path.split(separator: "/").last == "dqlite" }

    /// What SQLite and members say may quote what somebody stored or typed.
    private static func complain(_ error: OfflineError) {
        Console.warn("Error: " + RowText.readable(Bytes("\(error)"), keepsLines: true))
    }

    private static func run(_ flags: CommandFlags) throws(OfflineError) {
        let session = try ShellSession(flags)
        var words = flags.files
        // Who types one thing alone means the store that there is.
        if words.count == 2
            || words.first?.contains(where: { $0 == "." || $0.isWhitespace }) == false
        {
            words.removeFirst()
        }
        guard words.count <= 1 else {
            throw .usage("accepts a DATABASE and a COMMAND: put quotes around SQL")
        }
        guard let text = words.first else { return try converse(session) }
        for statement in statements(in: text) { try session.run(statement) }
    }

    /// Takes commands from a person, or line by line from a file or a pipe.
    private static func converse(_ session: ShellSession) throws(OfflineError) {
        let editor = isatty(STDIN_FILENO) == 1 ? LineEditor(words: ShellSession.words) : nil
        var hasFailed = false
        while let line = editor == nil ? readLine() : editor?.read("dqlite> ") {
            for statement in statements(in: line) {
                do throws(OfflineError) {
                    try session.run(statement)
                } catch {
                    complain(error)
                    hasFailed = true
                }
            }
        }
        // A person has seen it; a script looks at the status.
        if hasFailed, editor == nil { exit(1) }
    }

    /// What stands between semicolons that are no part of a text, a name or a comment; blanks around it go.
    static func statements(in text: String) -> [String] {
        var statements: [String] = []
        var open: String?
        for piece in text.split(separator: ";", omittingEmptySubsequences: false) {
            let statement = (open.map { $0 + ";" } ?? "") + piece
            open = Query.isWhole(statement) ? nil : statement
            if open == nil { statements.append(statement) }
        }
        // A file from Windows may begin with a byte-order mark, and its lines end with a return.
        return (statements + [open ?? ""]).map {
            String($0.trimming { $0.isWhitespace || $0 == "\u{feff}" })
        }
        .filter { !$0.isEmpty }
    }
}

extension String {
    fileprivate func trimming(_ isBlank: (Character) -> Bool) -> Substring {
        let start = drop(while: isBlank)
        return start.lastIndex { !isBlank($0) }.map { start[...$0] } ?? ""
    }
}
