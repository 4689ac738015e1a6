// ApplicationCommands.swift: `martlet ca issue` and `renew`: the certificates of applications.
// Belongs here: their flags, and an application's folder. Never here: signing (CAKeeper+Requests.swift).
// The folder has the same files as that of a client from `martlet init`. Its key never leaves it, and never changes.

internal import Calls
internal import Etcd
internal import Formatting
internal import Glibc
internal import Host
internal import Machine
internal import Member
internal import Offline
internal import Settings
internal import Transport

enum ApplicationCommands {
    static let all = [issue, renew]

    private static let issue = Command(
        words: ["ca", "issue"],
        spec: CommandSpec(
            usage: "ca issue NAME --out DIR", purpose: "write the certificate of an application",
            summary: """
                Writes a folder with a client certificate from the cluster's managed CA, its key, and the variables for
                etcdctl. Copy it to the application's hosts, and run "martlet ca renew" there every day. It allows
                keys, watches, leases, locks and compaction. With authentication, the application is the user NAME.
                """,
            fileCount: 1,
            flags: [
                CommandFlag("out", default: "", help: "Directory to create."),
                CommandFlag(
                    "ttl", default: "365d",
                    help: "How long this certificate and each renewed one lasts."),
                CommandFlag(
                    "grant", default: "",
                    help:
                        "Allow more. snapshots: also hashes, defragmentation, SQL and standbys. operator: also users, "
                        + "quotas, alarms and demotion."),
                CommandFlag(
                    "prefix", default: "",
                    help:
                        "Also create the user NAME, who may use only the keys with this prefix. Needs authentication."
                ),
                CommandFlag(
                    "with-password", default: "false",
                    help:
                        "With --prefix, give the user a new password, in DIR/password. The JSON gateway needs one."
                ),
            ] + EndpointFlags.all),
        run: issueOne)

    private static func issueOne(_ flags: CommandFlags) throws(CommandError) {
        let name = flags.files[0]
        let prefix = flags.text("prefix")
        let folder = ClusterFolder(flags.text("out"))
        let seconds = try flags.seconds("ttl", in: 60...10 * ManagedCA.lifetimeSeconds)
        guard !folder.path.isEmpty else { throw .usage("usage: martlet ca issue NAME --out DIR") }
        guard !flags.isGiven("prefix") || !prefix.isEmpty else { throw .usage("--prefix is empty") }
        let password = try flags.boolean("with-password") ? TokenCommands.randomSecret() : nil
        guard password == nil || !prefix.isEmpty else {
            throw .usage("--with-password needs --prefix")
        }
        // A name that is recorded without its folder would have to be withdrawn first.
        guard access(folder.path, F_OK) != 0 else {
            throw .refused("\(folder.path) exists: choose another --out")
        }
        guard access(DataDirectory.parent(of: folder.path), W_OK) == 0 else {
            throw .refused("cannot create \(folder.path): \(String(cString: strerror(errno)))")
        }
        let rights = try grant(in: flags)
        let client = try CAClient(flags)
        if rights == .operator { try client.checkListsKeys(for: "--grant=operator") }
        let key = try refusingOnError { try PrivateKey() }
        let proof = Bytes(try refusingOnError { try key.signingRequest() })
        let hash = try password.map(Self.hash(of:))
        let response = try client.call(.issue) {
            $0.name = name
            $0.seconds = seconds
            $0.signingRequest = proof
            $0.prefix = Bytes(prefix)
            $0.passwordHash = hash ?? ""
            $0.grant = rights.rawValue
        }
        var files = [
            "ca.pem": response.record.authorities.map(\.pem).joined(), "client.key": key.pem,
            "client.pem": response.certificate,
            "env": ClusterFolder.clientVariables(
                in: folder.path, endpoints: endpoints(of: response)),
        ]
        files["password"] = password.map { "\($0)\n" }
        try folder.createFolder(folder.path, mode: 0o755, files)
        client.awaitFollowers(of: response.record)
        let path = folder.path.shellWord
        let interval =
            seconds >= 3 * 86_400
            ? "every day" : "every \(Units.duration(seconds: Double(seconds / 3)))"
        Console.printLine(
            """
            Wrote \(path) for \(name), valid until \(expiry(of: response)). To use it, run: . \(path)/env
            \(RowText.line(describe(rights, of: name, prefix: prefix, in: response)))
            On the application's host, run this \(interval): martlet ca renew \(path)
            """)
    }

    private static func grant(in flags: CommandFlags) throws(CommandError) -> Rights {
        guard flags.isGiven("grant") else { return .application }
        guard
            let rights = [Rights.snapshots, .operator].first(where: {
                "\($0)" == flags.text("grant")
            })
        else { throw .usage("--grant must be snapshots or operator") }
        return rights
    }

    /// What a new certificate allows.
    private static func describe(
        _ rights: Rights, of name: String, prefix: String, in response: CAResponse
    ) -> String {
        let keys =
            !prefix.isEmpty
            ? "It may use the keys with the prefix \(prefix), as the user \(name)."
            : response.hasUsers
                ? "It is the user \(name), who needs a role to use any key."
                : "It may read and write all keys while authentication is off."
        guard response.record.listing != .unused else {
            return keys
                + " Until all members run 0.13.0, it can also administer the cluster, and then it keeps "
                + "the grant snapshots."
        }
        let condition = response.hasUsers ? "With the role root, it" : "It"
        return switch rights {
        case .application: "\(keys) It cannot administer the cluster, or take snapshots."
        case .snapshots:
            "\(keys) \(condition) may also take snapshots and hashes, defragment, and use SQL."
        case .operator, .administrator:
            "\(keys) \(condition) may also administer everything but members, certificates and settings."
        }
    }

    private static func hash(of password: String) throws(CommandError) -> String {
        let salt = (0..<PasswordHash.saltBytes).map { _ in UInt8.random(in: .min ... .max) }
        guard
            let hash = PasswordHash.make(
                Array(password.utf8), cost: PasswordHash.costDefault, salt: salt)
        else { throw .refused("libcrypt cannot hash the password") }
        return String(decoding: hash, as: UTF8.self)
    }

    private static func endpoints(of response: CAResponse) -> [EndpointURL] {
        response.members.compactMap { $0.clientURLs.first.flatMap(EndpointURL.init(valid:)) }
            .sorted { $0.description < $1.description }
    }

    private static func expiry(of response: CAResponse) -> String {
        Units.time(seconds: Certificate.all(pem: response.certificate).first?.notAfter ?? 0)
    }

    private static let renew = Command(
        words: ["ca", "renew"],
        spec: CommandSpec(
            usage: "ca renew DIR", purpose: "renew an application's certificate, on its host",
            summary: """
                Renews the certificate in a folder from "martlet ca issue", and updates its CAs and its list of members.
                It needs only that folder, keeps the key, and changes nothing if it fails. Run it from a daily timer.
                The administrator can end this with "martlet ca withdraw".
                """,
            fileCount: 1,
            flags: [
                CommandFlag(
                    "endpoints", default: "", isList: true,
                    help:
                        "Client URLs of members, after a move. The members then replace those in DIR/env."
                ), EndpointFlags.timeoutFlag,
            ]),
        run: renewOne)

    private static func renewOne(_ flags: CommandFlags) throws(CommandError) {
        var result = try renewOnce(flags)
        // A rotation waits until the cluster hears that the files of the new CA are stored.
        if result.hasNewCA { result = try renewOnce(flags) }
        Console.printLine(
            "Renewed the certificate of \(result.name) until \(expiry(of: result.response)).")
        if result.response.record.authorities.count > 1 {
            Console.printLine(
                "The CA is being rotated: restart the application, unless it reloads ca.pem.")
        }
    }

    private static func renewOnce(_ flags: CommandFlags) throws(CommandError)
        -> (name: String, response: CAResponse, hasNewCA: Bool)
    {
        let folder = ClusterFolder(flags.files[0])
        var tls = ClientTLS()
        tls.trustedCAFile = "\(folder.path)/ca.pem"
        tls.certificateFile = "\(folder.path)/client.pem"
        tls.keyFile = "\(folder.path)/client.key"
        let old = try refusingOnError { try Certificate.first(in: tls.certificateFile) }
        let key = try refusingOnError { try PrivateKey(in: tls.keyFile) }
        let name = RowText.line(old.commonName)
        guard old.notAfter > WallClock.secondsSince1970 else {
            throw .refused(
                "the certificate expired on \(Units.time(seconds: old.notAfter)), unless this host's clock is "
                    + "wrong. On a member, run \"martlet ca withdraw \(name)\" and "
                    + "\"martlet ca issue \(name) --out DIR\""
            )
        }
        guard access(folder.path, W_OK) == 0 else {
            throw .refused("cannot write to \(folder.path): \(String(cString: strerror(errno)))")
        }
        let file = "\(folder.path)/env"
        let variable = "ETCDCTL_ENDPOINTS"
        let text =
            InputFile.isFile(file)
            ? try refusingOnError { try EnvironmentFile.read(file).text } : ""
        let listed = EnvironmentFile.variables(in: text)[variable] ?? ""
        let proof = Bytes(try refusingOnError { try key.signingRequest() })
        let client = CAClient(
            try EndpointFlags(
                tls, endpoints: flags.isGiven("endpoints") ? flags.text("endpoints") : listed,
                timeout: flags.timeout()))
        let issuer = readableCertificates(in: tls.trustedCAFile).first(where: old.isSigned)
        let response = try client.call(.renew) {
            $0.name = old.commonName
            $0.signingRequest = proof
            $0.client.stored = issuer?.pin ?? ""
        }
        guard let new = Certificate.all(pem: response.certificate).first, new.belongs(to: key),
            new.notBefore <= WallClock.secondsSince1970, new.notAfter > WallClock.secondsSince1970
        else {
            throw .refused(
                "the new certificate is not valid now, so the old one stays: "
                    + "compare this host's clock with the members'"
            )
        }
        try folder.write(tls.trustedCAFile, response.record.authorities.map(\.pem).joined())
        try folder.write(tls.certificateFile, new.pem)
        // A list without any member is the operator's own, such as a load balancer.
        let urls = endpoints(of: response)
        if flags.isGiven("endpoints")
            || MemberSeeds.words(of: listed).contains(where: urls.map(\.description).contains),
            let updated = EnvironmentFile.setting(
                variable, to: ClusterFolder.endpoints(urls), in: text), updated != text
        {
            try folder.write(file, updated)
        }
        return (name, response, issuer.map(new.isSigned) != true)
    }

}
