// ShellSession.swift: the implementation of each shell command.
// Belongs here: commands and RPCs. Never here: formatting rows (RowText.swift), the command line (ShellCommand.swift).
// Source: go-dqlite's shell, observed: the output format of each command.

internal import Etcd
internal import Formatting
internal import Glibc
internal import Machine
internal import Member
internal import Offline
internal import Query
internal import Settings
internal import Storage
internal import Transport

/// Runs commands; confined to one thread.
final class ShellSession {
    let connection: ClusterClient
    let format: RowFormat
    let timeout: Int
    let isLocal: Bool
    var shouldExit = false

    /// A dot command, with its arguments and summary for the help text.
    private typealias Entry = (name: String, words: String, summary: String)

    private static let commands: [Entry] = {
        let member = ShellCommand.isDqlite ? " ADDRESS" : " MEMBER"
        let own: [Entry] = [
            (".tables", "", "the tables"),
            (".schema", " [TABLE]", "the columns of one table, or of all"),
            (".exit", "", "leaves the shell, as do exit, quit and Ctrl-D"),
        ]
        let shared: [Entry] = [
            (".cluster", "", "the members"), (".leader", "", "the address of the leader"),
            (".describe", member, "failure domain and weight of a member"),
            (".remove", member, "removes a member from the cluster"),
            (".dump", "\(member) [FILE]", "writes the kine table to an SQLite file"),
        ]
        return shared + (ShellCommand.isDqlite ? [] : own) + [(".help", "", "this text")]
    }()

    /// The width to fit tables to; nil for tab-separated output as in dqlite's shell, which scripts may parse.
    private var width: Int? { ShellCommand.isDqlite || format != .table ? nil : Terminal.width }

    /// The completion candidates for the prompt.
    static let words =
        commands.map(\.name) + Query.tables.map(\.name)
        + Set(Query.tables.flatMap(\.columns)).sorted()
        + ["SELECT", "FROM", "WHERE", "GROUP BY", "ORDER BY", "LIMIT", "LIKE", "DESC", "count(*)"]

    init(_ flags: CommandFlags) throws(CommandError) {
        // dqlite's shell calls a table "tabular".
        let name = flags.text("format").lowercased()
        guard let format = name == "tabular" ? .table : RowFormat(rawValue: name) else {
            throw .usage("unknown format \(flags.text("format"))")
        }
        self.format = format
        isLocal = try flags.boolean("local")
        timeout = Int(
            try flags.integer("timeout", in: 1...60_000, of: (.milliseconds(1), "milliseconds")))
        connection = ClusterClient(
            try EndpointFlags(flags, nodes: Self.nodes(flags)), timeout: timeout,
            awaitsRecovery: false, needsLeader: !isLocal)
    }

    /// The addresses given by --servers; nil if etcdctl's flags select the endpoints.
    private static func nodes(_ flags: CommandFlags) throws(CommandError) -> [String]? {
        let text = flags.text("servers")
        guard !text.isEmpty else {
            guard ShellCommand.isDqlite, !flags.isGiven("endpoints")
            else { return nil }
            throw .usage("required flag(s) \"servers\" not set")
        }
        let scheme = "file://"
        guard text.hasPrefix(scheme) else { return text.split(separator: ",").map(String.init) }
        let path = String(text.dropFirst(scheme.count))
        let yaml: String
        do throws(DiskError) {
            yaml = try PosixDisk().text(of: path, bytesMax: 1 << 20)
        } catch {
            throw .refused("open servers store: \(error)")
        }
        let found = StorageFolder.nodes(yaml)
        guard !found.isEmpty else {
            throw .refused("open servers store: \(path) is not a list of nodes with ID and Address")
        }
        return found.map(\.address)
    }

    func run(_ line: String) throws(CommandError) {
        let words = line.split(separator: " ").map(String.init)
        if !ShellCommand.isDqlite, try runOwn(words) { return }
        switch (words[0], words.count) {
        case (".help", 1): Console.printLine(Self.help)
        case (".cluster", 1): Console.printLine(text(of: try members()))
        case (".leader", 1): try showLeader()
        case (".describe", 2):
            // Martlet has no weights, and names its failure domains (`martlet status`), so both are reported as 0.
            let address = try member(at: words[1]).nodeAddress
            Console.printLine(
                format == .json
                    ? "{\n\t\"FailureDomain\": 0,\n\t\"Weight\": 0\n}" : "\(address)|0|0")
        case (".remove", 2):
            let id = try member(at: words[1]).id
            let _: ReceivedHeaderResponse = try connection.call(
                .memberRemove, MemberRemoveRequest.with { $0.id = id })
        case (".dump", 2), (".dump", 3):
            _ = try member(at: words[1])
            try KineDump.write(words.count == 3 ? words[2] : "db.bin", from: connection.endpoints)
            Console.printLine("OK")
        default:
            if let command = Self.commands.first(where: { $0.name == words[0] }) {
                throw .refused("bad command format, should be: \(command.name)\(command.words)")
            }
            try query(line)
        }
    }

    /// Runs a command that dqlite's shell does not have; returns false if `words` is not such a command.
    private func runOwn(_ words: [String]) throws(CommandError) -> Bool {
        switch (words[0].lowercased(), words.count) {
        case ("exit", 1), ("quit", 1), (".exit", 1), (".quit", 1): shouldExit = true
        case ("help", 1): Console.printLine(Self.help)
        case (".tables", 1): show(["name", "rows"], Query.tables.map { [$0.name, $0.summary] })
        case (".schema", 1), (".schema", 2):
            let tables = Query.tables.filter {
                words.count == 1 || $0.name == words[1].lowercased()
            }
            guard !tables.isEmpty else {
                throw .refused("no such table: \(words[1]); .tables lists them")
            }
            for table in tables {
                Console.printLine(
                    "CREATE TABLE \(table.name)(\(table.columns.joined(separator: ", "))); -- \(table.summary)"
                )
            }
        case (".cluster", 1) where width != nil:
            let leader = try leaderID()
            let rows = try members().sorted { $0.name < $1.name }.map { member in
                let role = member.isLearner ? "learner" : member.id == leader ? "leader" : "voter"
                return [member.name, member.id.idText, role, member.nodeAddress]
            }
            show(["name", "id", "role", "address"], rows)
        case (let name, _) where name.hasPrefix(".") && !Self.commands.contains { $0.name == name }:
            throw .refused("unknown command \(words[0]); .help lists the commands")
        default: return false
        }
        return true
    }

    private func show(_ columns: [String], _ rows: [[String]]) {
        var text = RowText(format, width: width)
        text.add(
            QueryPart.with {
                $0.columns = columns
                $0.values = rows.joined().map { .text(Bytes($0)) }
            })
        _ = text.flush(isLast: true)
    }

    private static var help: String {
        func line(_ name: String, _ text: String) -> String {
            "  " + name + String(repeating: " ", count: max(1, 24 - name.count)) + text
        }
        let commands = Self.commands.map { line($0.name + $0.words, $0.summary) }
        let tables = Query.tables.flatMap {
            [line($0.name, $0.summary), line("", $0.columns.joined(separator: ", "))]
        }
        let ending = ShellCommand.isDqlite ? "" : " that ends with a semicolon"
        return
            (["Type a read-only SQL query\(ending), or one of these commands:"] + commands + [
                "", "Tables:",
            ]
            + tables)
            .joined(separator: "\n")
    }

    // MARK: the cluster

    private func members() throws(CommandError) -> [WireMember] {
        // A MemberList response is decoded as a `BootstrapResponse`, ignoring the fields that are not needed.
        let request = MemberListRequest.with { $0.linearizable = !isLocal }
        return (try connection.call(.memberList, request) as BootstrapResponse).members
    }

    /// Finds a member by address, or else by name or ID.
    private func member(at word: String) throws(CommandError) -> WireMember {
        let members = try members()
        if let found = members.first(where: { $0.addresses.contains(word) }) { return found }
        let named = members.filter { $0.name == word || $0.id.idText == word }
        guard !ShellCommand.isDqlite, !word.contains(":") || !named.isEmpty else {
            throw .refused("no node has address \"\(word)\"")
        }
        guard named.count == 1 else {
            throw .refused(
                "\(named.isEmpty ? "no member is" : "several members are") named \"\(word)\"; see .cluster"
            )
        }
        return named[0]
    }

    private func text(of members: [WireMember]) -> String {
        guard format == .json else {
            return members.map { member in
                "\(String(member.id, radix: 16))|\(member.nodeAddress)|\(member.isLearner ? "stand-by" : "voter")"
            }.joined(separator: "\n")
        }
        let objects = members.map { member in
            """
            \t{
            \t\t"ID": \(member.id),
            \t\t"Address": \(JSONText.quoted(member.nodeAddress)),
            \t\t"Role": \(member.isLearner ? 1 : 0)
            \t}
            """
        }
        return "[\n" + objects.joined(separator: ",\n") + "\n]"
    }

    private func leaderID() throws(CommandError) -> UInt64 {
        (try connection.call(.status, StatusRequest.empty) as StatusResponse).leader
    }

    private func showLeader() throws(CommandError) {
        let leader = try leaderID()
        guard let member = try members().first(where: { $0.id == leader }) else {
            throw .refused(
                ShellCommand.isDqlite
                    ? "no available dqlite leader server found" : "there is no leader")
        }
        Console.printLine(
            width == nil
                ? member.nodeAddress : "\(RowText.line(member.name)) at \(member.nodeAddress)")
    }

    private func query(_ sql: String) throws(CommandError) {
        let request = QueryRequest.with {
            $0.sql = sql
            $0.isLocal = isLocal
        }
        let hidesBytes = !ShellCommand.isDqlite && !sql.lowercased().contains("_bytes")
        var text = RowText(format, width: width, hidesBytes: hidesBytes)
        do throws(CommandError) {
            try connection.stream(.query, request) { (part: QueryPart) in
                text.add(part)
                // The reader closed the pipe, as `head` does: exit quietly.
                if !text.flush(isLast: false) { Console.finish(0) }
            }
        } catch {
            throw .refused("query: \(error)")
        }
        _ = text.flush(isLast: true)
    }
}

extension WireMember {
    /// The member's peer address, as HOST:PORT.
    fileprivate var nodeAddress: String { RowText.line(addresses.first ?? "") }

    /// The HOST:PORT of each peer URL and client URL.
    fileprivate var addresses: [String] {
        (peerURLs + clientURLs).map { url in
            String(
                url[(url.firstRange(of: "://")?.upperBound ?? url.startIndex)...].prefix {
                    $0 != "/"
                })
        }
    }
}
