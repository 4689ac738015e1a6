// TokenCommands.swift: `martlet token …`: the tokens with which hosts join a cluster that has a managed CA.
// Belongs here: their flags and output. Never here: when a token is valid (CARecord+Rules.swift).

internal import Etcd
internal import Formatting
internal import Machine
internal import Member
internal import Offline
internal import Transport

enum TokenCommands {
    static let all = [create, list, revoke]

    static let defaultSeconds: Int64 = 3600

    private static let create = Command(
        words: ["token", "create"],
        spec: CommandSpec(
            usage: "token create", purpose: "print the command with which another host joins",
            summary: """
                Creates a token, and prints the command with which other hosts join. The token yields the CA's key
                and all data, so treat it like the administrator's password. The cluster stores only its digest.
                """,
            fileCount: 0,
            flags: [
                CommandFlag("ttl", default: "1h", help: "How long the token is valid, at most 7d."),
                CommandFlag("uses", default: "1", help: "How many hosts may join with it."),
                OutputFormat.flag,
            ] + EndpointFlags.all),
        run: createOne)

    private static func createOne(_ flags: CommandFlags) throws(CommandError) {
        let seconds = try flags.seconds("ttl", in: 1...CARecord.tokenSecondsMax)
        let uses = try flags.integer("uses", in: 1...Int64(ClusterLimits.membersMax))
        let format = try OutputFormat(flags)
        let endpoints = try EndpointFlags(flags)
        let targets = endpoints.addingGuessedURLs.urls.map(endpoints.target)
        var startup = Startup(timeout: endpoints.timeout)
        while !targets.contains(where: \.acceptsConnections), startup.pause() {}
        try invite(uses, seconds: seconds, by: CAClient(endpoints), format: format)
    }

    /// Creates a token, and prints the command that uses it.
    static func invite(
        _ uses: Int64, seconds: Int64, by client: CAClient, format: OutputFormat = .text
    )
        throws(CommandError)
    {
        let secret = randomSecret()
        let digest = JoinToken.digest(of: secret)
        let response = try client.call(.createToken) {
            $0.token.digest = digest
            $0.token.usesLeft = uses
            $0.seconds = seconds
        }
        let token = JoinToken(secret: secret, pin: response.record.memberIssuer?.pin ?? "")
        let stored = response.record.tokens.first { $0.digest == digest } ?? .empty
        let urls = response.members.compactMap {
            $0.peerURLs.first.flatMap(EndpointURL.init(valid:))
        }
        let addresses = urls.map { url in
            let host = url.host.contains(":") ? "[\(url.host)]" : url.host
            return url.port == JoinCommand.defaultPeerPort ? host : "\(host):\(url.port)"
        }.sorted().joined(separator: ",")
        // Shells expand brackets, and a member's URL may have other characters too.
        let isPlain = addresses.allSatisfy { $0.isLetter || $0.isNumber || ".,:-_".contains($0) }
        // Scripts search the output for the older spelling, which every release also accepts. People may put sudo in
        // front, whose arguments the command could not hide.
        let (join, secretWords) =
            Terminal.width == nil || format.isJSON
            ? ("join", "--token=") : ("cluster join", "--token-file=- <<<")
        let command =
            "martlet \(join) \(isPlain ? addresses : addresses.shellWord) \(secretWords)\(token.text)"
        guard !format.isJSON else {
            return try format.finish(
                fields(stored) + [
                    ("token", JSON(token.text)), ("members", JSON(addresses)),
                    ("command", JSON(command)),
                ])
        }
        Console.printLine(
            """
            Run this as root on \(uses == 1 ? "the new host" : "up to \(uses) other hosts"), \
            before \(Units.time(seconds: stored.expires)):

                \(command)
            """)
    }

    static func randomSecret() -> String {
        SHA256.text((0..<JoinToken.secretBytes).map { _ in UInt8.random(in: .min ... .max) })
    }

    private static func fields(_ token: CARecord.Token) -> [(String, JSON)] {
        [
            ("id", JSON(token.id)), ("expires", JSON(Units.time(seconds: token.expires))),
            ("uses_left", JSON(token.usesLeft)),
        ]
    }

    private static let list = Command(
        words: ["token", "list"],
        spec: CommandSpec(
            usage: "token list", purpose: "list the tokens that have not expired",
            summary: "Lists the tokens that have not expired, and the hosts that have used them.",
            fileCount: 0, flags: [OutputFormat.flag] + EndpointFlags.all),
        run: listAll)

    private static func listAll(_ flags: CommandFlags) throws(CommandError) {
        let format = try OutputFormat(flags)
        let record = try CAClient(flags).call(.read).record
        let tokens = record.tokens.filter { $0.expires > WallClock.secondsSince1970 }
        func users(_ token: CARecord.Token) -> [String] {
            record.hosts.filter { token.joiners.contains($0.pin) }.map(\.name)
        }
        guard !format.isJSON else {
            let objects = tokens.map { JSON(fields($0) + [("used_by", JSON(strings: users($0)))]) }
            return try format.finish([("tokens", JSON(objects))])
        }
        let rows = tokens.map {
            [
                $0.id, Units.time(seconds: $0.expires), "\($0.usesLeft)",
                users($0).isEmpty ? "-" : RowText.line(users($0).joined(separator: ",")),
            ]
        }
        Console.printLine(
            TextTable.lines([["ID", "EXPIRES", "USES LEFT", "USED BY"]] + rows).joined(
                separator: "\n"))
    }

    private static let revoke = Command(
        words: ["token", "revoke"],
        spec: CommandSpec(
            usage: "token revoke ID", purpose: "make a token unusable",
            summary: """
                Makes a token unusable. ID is from "martlet token list", or is the token itself. Hosts that have
                joined with it stay members.
                """,
            fileCount: 1, flags: EndpointFlags.all),
        run: revokeOne)

    private static func revokeOne(_ flags: CommandFlags) throws(CommandError) {
        let digest = JoinToken(flags.files[0]).map { JoinToken.digest(of: $0.secret) }
        // Anything longer may be a mistyped token, which must not reach the audit log.
        guard digest != nil || flags.files[0].count == CARecord.Token.idLength else {
            throw .usage("ID must be a whole token, or its ID from \"martlet token list\"")
        }
        let id = CARecord.Token.with { $0.digest = digest ?? flags.files[0].lowercased() }.id
        _ = try CAClient(flags).call(.revokeToken) { $0.name = id }
        Console.printLine("Revoked the token \(RowText.line(id)).")
    }
}
