// ShellSession.swift: what each command of the shell does, on one member after another.
// Belongs here: commands, calls, their answers. Never here: rows as text (RowText.swift), the command line
// (ShellCommand.swift).
// Source: go-dqlite's shell, observed: the form of each answer.

internal import Etcd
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
    private let endpoints: EndpointFlags
    let format: RowFormat
    private let timeout: Int
    private let isLocal: Bool
    private var connection: (GRPCClient, token: String)?

    /// The commands that begin with a dot, and what follows each.
    private static let commands = [
        (name: ".cluster", words: "", summary: "the members"),
        (name: ".leader", words: "", summary: "the address of the leader"),
        (name: ".describe", words: " ADDRESS", summary: "failure domain and weight of a member"),
        (name: ".remove", words: " ADDRESS", summary: "removes a member from the cluster"),
        (
            name: ".dump", words: " ADDRESS [FILE]",
            summary: "writes the kine table to an SQLite file"
        ),
        (name: ".help", words: "", summary: "this text"),
    ]

    /// What can be completed at the prompt.
    static let words =
        commands.map(\.name) + Query.tables.map(\.name)
        + Set(Query.tables.flatMap(\.columns)).sorted()
        + ["SELECT", "FROM", "WHERE", "GROUP BY", "ORDER BY", "LIMIT", "LIKE", "DESC", "count(*)"]

    init(_ flags: CommandFlags) throws(OfflineError) {
        guard let format = RowFormat(rawValue: flags.text("format").lowercased()) else {
            throw .usage("unknown format \(flags.text("format"))")
        }
        self.format = format
        isLocal = try flags.boolean("local")
        timeout = Int(try flags.integer("timeout", in: 1...60_000))
        endpoints = try EndpointFlags(flags, nodes: Self.nodes(flags))
    }

    /// The addresses that --servers names; nil if etcdctl's flags say where to ask.
    private static func nodes(_ flags: CommandFlags) throws(OfflineError) -> [String]? {
        let text = flags.text("servers")
        guard !text.isEmpty else {
            guard ShellCommand.isMeant(by: ProcessArguments.program), !flags.isGiven("endpoints")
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

    /// Runs one command, and prints its answer.
    func run(_ line: String) throws(OfflineError) {
        let words = line.split(separator: " ").map(String.init)
        switch (words[0], words.count) {
        case (".help", 1): Console.say(Self.help)
        case (".cluster", 1): Console.say(text(of: try members()))
        case (".leader", 1): try showLeader()
        case (".describe", 2):
            // There are no failure domains and weights here.
            let address = try member(at: words[1]).nodeAddress
            Console.say(
                format == .json
                    ? "{\n\t\"FailureDomain\": 0,\n\t\"Weight\": 0\n}" : "\(address)|0|0")
        case (".remove", 2):
            let id = try member(at: words[1]).id
            try call(.memberRemove, MemberRemoveRequest.with { $0.id = id }) { _ in }
        case (".dump", 2), (".dump", 3):
            _ = try member(at: words[1])
            try KineDump.write(words.count == 3 ? words[2] : "db.bin", from: endpoints)
            Console.say("OK")
        default:
            if let command = Self.commands.first(where: { $0.name == words[0] }) {
                throw .refused("bad command format, should be: \(command.name)\(command.words)")
            }
            try query(line)
        }
    }

    private static var help: String {
        func line(_ name: String, _ text: String) -> String {
            "  " + name + String(repeating: " ", count: max(1, 24 - name.count)) + text
        }
        let commands = Self.commands.map { line($0.name + $0.words, $0.summary) }
        let tables = Query.tables.flatMap {
            [line($0.name, $0.summary), line("", $0.columns.joined(separator: ", "))]
        }
        return
            (["Type a read-only SQL query, or one of these commands:"] + commands + ["", "Tables:"]
            + tables)
            .joined(separator: "\n")
    }

    // MARK: the cluster

    private func members() throws(OfflineError) -> [WireMember] {
        // It is the answer to a list of members, with more that is left out.
        var answer = BootstrapResponse.empty
        try call(.memberList, MemberListRequest.with { $0.linearizable = true }) {
            (message) throws(WireError) in
            answer = try BootstrapResponse(decoding: message)
        }
        return answer.members
    }

    private func member(at address: String) throws(OfflineError) -> WireMember {
        guard let found = try members().first(where: { $0.addresses.contains(address) }) else {
            throw .refused("no node has address \"\(address)\"")
        }
        return found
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

    private func showLeader() throws(OfflineError) {
        var status = LeaderAnswer.empty
        try call(.status, StatusRequest.empty) { (message) throws(WireError) in
            status = try LeaderAnswer(decoding: message)
        }
        guard let member = try members().first(where: { $0.id == status.leader }) else {
            throw .refused("no available dqlite leader server found")
        }
        Console.say(member.nodeAddress)
    }

    // MARK: calls

    /// Makes a call, and hands over each message of its answer; a connection that broke is made anew next time.
    private func call(
        _ method: Method, _ request: some WireMessage, _ body: ([UInt8]) throws(WireError) -> Void
    ) throws(OfflineError) {
        let (client, token): (GRPCClient, String)
        if let connection {
            (client, token) = connection
        } else {
            (client, token) = try endpoints.connect()
        }
        connection = nil
        try EndpointFlags.asking { () throws(ClientError) in
            try client.begin(
                method.path, request.encoded(), token: token, timeoutMilliseconds: timeout)
            while let message = try client.next() {
                do throws(WireError) {
                    try body(message)
                } catch {
                    throw .foreign(reason: "the response cannot be read: \(error)")
                }
            }
        }
        connection = (client, token)
    }

    /// Runs SQL, and prints its rows.
    func query(_ sql: String) throws(OfflineError) {
        let request = QueryRequest.with { ($0.sql, $0.isLocal) = (sql, isLocal) }
        var text = RowText(format)
        do throws(OfflineError) {
            try call(.query, request) { (message) throws(WireError) in
                text.add(try QueryPart(decoding: message))
                // As for others that write into a pipe: who closed it has seen enough.
                if !text.flush(isLast: false) { exit(0) }
            }
        } catch {
            throw .refused("query: \(error)")
        }
        _ = text.flush(isLast: true)
    }
}

extension WireMember {
    /// Its address for other members, HOST:PORT.
    fileprivate var nodeAddress: String { RowText.line(addresses.first ?? "") }

    /// All by which it can be named.
    fileprivate var addresses: [String] {
        (peerURLs + clientURLs).map { url in
            String(
                url[(url.firstRange(of: "://")?.upperBound ?? url.startIndex)...].prefix {
                    $0 != "/"
                })
        }
    }
}

/// What a client needs of a StatusResponse.
private struct LeaderAnswer: FieldMessage {
    var leader: UInt64 = 0

    static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(4, &leader)
    }
}
