// TopCommand.swift: `martlet top`: the largest key prefixes and the busiest clients.
// Belongs here: the display, its refresh, and keyboard input. Never here: collecting the data (ClusterUsage.swift).

internal import Etcd
internal import Formatting
internal import Glibc
internal import Machine
internal import Offline

enum TopCommand {
    static let command = Command(
        words: ["top"],
        spec: CommandSpec(
            usage: "top", purpose: "show the largest prefixes and the busiest clients",
            summary: """
                Shows the largest key prefixes with their writes per second, the clients of all members with the
                most requests in the last minute, and the usage of any quota rules. On a terminal it refreshes until
                you press q, and keeps going when a member fails. Otherwise, or with --format, it prints once.
                """,
            fileCount: 0,
            flags: [
                CommandFlag("interval", default: "5s", help: "Refresh interval, in whole seconds."),
                CommandFlag(
                    "lines", default: "15", help: "Number of prefixes and clients to show."),
            ] + ShellCommand.flags, hidden: ShellCommand.hiddenFlags),
        run: run)

    private static func run(_ flags: CommandFlags) throws(CommandError) {
        let session = try ShellSession(flags)
        let interval = UInt32(
            try flags.integer("interval", in: 1...3600, of: (.seconds(1), "seconds")))
        let lines = Int(try flags.integer("lines", in: 1...10_000))
        var usage = ClusterUsage(session)
        try usage.refresh(lines: lines)
        guard session.format == .table else { return write(usage, as: session.format) }
        guard isatty(STDOUT_FILENO) == 1 else {
            return Console.printLine(screen(usage).joined(separator: "\n"))
        }
        quitOnKey()
        var text = screen(usage)
        while true {
            // Move the cursor to the top left, and clear the screen.
            Console.printLine(
                "\u{1b}[H\u{1b}[2J" + (text + ["", "Press q to quit."]).joined(separator: "\n"))
            sleep(interval)
            do throws(CommandError) {
                try usage.refresh(lines: lines)
                text = screen(usage)
            } catch {
                text = ["martlet top, \(now): retrying", RowText.line("\(error)")]
            }
        }
    }

    private static var now: String { Units.time(seconds: WallClock.secondsSince1970) }

    private static func screen(_ usage: ClusterUsage) -> [String] {
        func size(_ value: QueryValue) -> String {
            Units.size(Int64(exactly: value.number.rounded()) ?? 0)
        }
        let missing = usage.members.filter { !usage.responded.contains($0.id) }.map(\.name)
        let leader = usage.members.first { $0.id == usage.status.leader }?.name
        let header = [
            "martlet top, \(now): revision \(usage.status.header.revision), "
                + "database \(Units.size(usage.status.dbSizeInUse)), \(leader.map { "leader \($0)" } ?? "no leader")",
            "Clients of \(usage.responded.count) of \(Units.count(max(1, usage.members.count), "member"))"
                + (missing.isEmpty ? "" : "; no response from \(missing.joined(separator: ", "))"),
        ]
        let prefixes = usage.prefixes.map {
            [
                $0[0].plainText ?? "", Units.number($0[1].number), size($0[2]),
                "\(Units.number($0[3].number))/s",
            ]
        }
        let clients = usage.clients.map {
            [
                $0[0].plainText ?? "", $0[1].plainText ?? "", "\(Units.number($0[2].number))/s",
                "\(size($0[3]))/s",
                "\(size($0[4]))/s", "\(Units.number($0[5].number)) ms",
            ]
        }
        let tables = [
            [["PREFIX", "KEYS", "SIZE", "WRITES"]] + prefixes,
            [["CLIENT", "USER", "REQUESTS", "RECEIVED", "SENT", "LATENCY"]] + clients,
        ]
        return header.map(RowText.line)
            + tables.flatMap { [""] + TextTable.lines($0, widthMax: Terminal.width ?? .max) }
            + (usage.quotas.isEmpty
                ? [] : [""] + usage.quotas.lines(widthMax: Terminal.width ?? .max))
    }

    /// One JSON document, or CSV tables with an empty line between them.
    private static func write(_ usage: ClusterUsage, as format: RowFormat) {
        var tables = [
            (before: "{\"prefixes\": ", columns: ClusterUsage.prefixColumns, rows: usage.prefixes),
            (before: ", \"clients\": ", columns: ClusterUsage.clientColumns, rows: usage.clients),
        ]
        if !usage.quotas.isEmpty {
            tables.append((", \"quotas\": ", QuotaListing.columns, usage.quotas.rows))
        }
        for (index, table) in tables.enumerated() {
            Console.write(Array((format == .json ? table.before : index > 0 ? "\n" : "").utf8))
            var text = RowText(format)
            text.add(
                QueryPart.with {
                    $0.columns = table.columns
                    $0.values = table.rows.flatMap { $0 }
                })
            _ = text.flush(isLast: true)
        }
        if format == .json { Console.printLine("}") }
    }

    /// Restores the terminal and exits on q or Ctrl-C, even while a query is in progress.
    private static func quitOnKey() {
        var original = termios()
        guard tcgetattr(STDIN_FILENO, &original) == 0 else { return }
        var raw = original
        raw.c_lflag &= ~tcflag_t(ICANON | ECHO | ISIG)
        tcsetattr(STDIN_FILENO, TCSANOW, &raw)
        _ = SystemThread("keyboard") { [original] in
            let interrupt: UInt8 = 3
            var key: UInt8 = 0
            while read(STDIN_FILENO, &key, 1) == 1,
                ![UInt8(ascii: "q"), UInt8(ascii: "Q"), interrupt].contains(key)
            {}
            var restored = original
            tcsetattr(STDIN_FILENO, TCSANOW, &restored)
            _exit(key == interrupt ? 128 + SIGINT : 0)
        }
    }
}
