// EndpointFlags.swift: the endpoints, credentials and TLS settings of client commands.
// Belongs here: etcdctl's flags and variables, those of the dqlite shell, and the defaults from the local member. Never
// here: calls (ClusterClient.swift), request contents.
// Source: etcdctl/README.md of etcd.

internal import Calls
internal import Diagnostics
internal import Etcd
internal import Glibc
internal import Host
internal import Machine
internal import Offline
internal import Settings
internal import Transport

/// The connection settings of a client command, from etcdctl's flags.
struct EndpointFlags {
    static let all = ofEtcdctl + [timeoutFlag]
    static let timeoutFlag = CommandFlag(
        "timeout", default: "",
        help:
            "How long to wait for a member's response, and to retry, such as 2s. The default outlasts an election."
    )
    static let ofEtcdctl = [
        CommandFlag(
            "endpoints", default: "127.0.0.1:2379", isList: true,
            help:
                "Client URLs of members. Without it, a member that is configured on this machine is used."
        ),
        CommandFlag(
            "cacert", default: "", help: "CA certificates for HTTPS. Defaults to the system's CAs."),
        CommandFlag("cert", short: "c", default: "", help: "TLS client certificate."),
        CommandFlag("key", short: "k", default: "", help: "Private key of the client certificate."),
        CommandFlag(
            "insecure-skip-tls-verify", default: "false",
            help: "Skip verification of the server's certificate. Allows man-in-the-middle attacks."
        ),
        CommandFlag(
            "user", default: "",
            help:
                "NAME:PASSWORD, or NAME with --password. A terminal prompts for a missing password."
        ),
        CommandFlag("password", default: "", help: "Password for --user."),
    ]

    /// The given endpoints, or else the local member's client URL.
    private(set) var urls: [EndpointURL] = []
    /// The probable client URLs of the local member's peers, as a fallback if the local member is down.
    private(set) var guessedURLs: [EndpointURL] = []
    /// Whether ETCDCTL_ENDPOINTS has named `urls`.
    private(set) var isFromVariable = false
    /// How long to wait for each response, in milliseconds; nil leaves that to the command.
    private(set) var timeout: Int?
    private var tls = ClientTLS()
    private var login: AuthenticateRequest?
    /// Whether a password may be sent without TLS; true if one of the initial `urls` is plain HTTP.
    private var allowsPlainLogin = false

    /// - Parameters:
    ///   - nodes: HOST:PORT of members that share one certificate; replaces --endpoints.
    ///   - source: the URLs of a standby's source; replaces --endpoints.
    init(_ flags: CommandFlags, nodes: [String]? = nil, source: String? = nil) throws(CommandError)
    {
        timeout = try flags.timeout()
        func given(_ name: String) -> String? {
            if name == "endpoints", let source { return source }
            guard !flags.isGiven(name) else { return flags.text(name) }
            // Ignore etcdctl's variables with `nodes`, because they apply to etcdctl's own endpoints.
            return nodes == nil ? ProcessArguments.environment[Self.variable(for: name)] : nil
        }
        func text(_ name: String) -> String { given(name) ?? flags.text(name) }
        tls.trustedCAFile = text("cacert")
        tls.certificateFile = text("cert")
        tls.keyFile = text("key")
        guard tls.certificateFile.isEmpty == tls.keyFile.isEmpty else {
            throw .usage(
                nodes == nil
                    ? "--cert and --key must be used together"
                    : "both TLS certificate and key must be given")
        }
        guard let skips = FlagValue.boolean(text("insecure-skip-tls-verify")) else {
            throw .usage("--insecure-skip-tls-verify: expected true or false")
        }
        tls.skipsVerification = skips
        if nodes != nil, tls.trustedCAFile.isEmpty {
            // k8s-dqlite's nodes share a self-signed certificate, which is its own CA.
            tls.trustedCAFile = tls.certificateFile
            tls.checksHost = false
        }
        isFromVariable = source == nil && !flags.isGiven("endpoints") && given("endpoints") != nil
        if nodes == nil, given("endpoints") == nil, let member = LocalMember.find() {
            applyDefaults(member)
        }
        if urls.isEmpty { urls = try parse(nodes ?? MemberSeeds.words(of: text("endpoints"))) }
        allowsPlainLogin = urls.contains { $0.scheme == .http }
        let (name, typed) = text("user").splitOnce(at: ":")
        guard !name.isEmpty else { return }
        let password = typed ?? given("password") ?? Self.promptForPassword(of: name)
        login = .with {
            $0.name = name
            $0.password = password
        }
    }

    /// Uses the administrator's files in the output of `martlet init`, whatever the environment says.
    ///
    /// Without --endpoints, it uses the client URLs of all members that have a folder.
    init(administratorOf folder: ClusterFolder, flags: CommandFlags) throws(CommandError) {
        let endpoints = flags.text("endpoints")
        timeout = try flags.timeout()
        let holder = ClusterFolder.Holder(name: ClusterFolder.administrator, member: nil)
        tls.trustedCAFile = folder.caFile
        tls.certificateFile = folder.certificateFile(of: holder)
        tls.keyFile = folder.keyFile(of: holder)
        urls =
            try endpoints.isEmpty
            ? folder.holders().compactMap(\.member?.client)
            : parse(MemberSeeds.words(of: endpoints))
    }

    /// Uses the address and the certificates of a member on this machine, whatever the environment says.
    init(local member: LocalMember) { applyDefaults(member) }

    init(_ tls: ClientTLS, endpoints: String, timeout: Int?) throws(CommandError) {
        self.timeout = timeout
        self.tls = tls
        urls = try parse(MemberSeeds.words(of: endpoints))
    }

    static func variable(for flag: String) -> String {
        "ETCDCTL_" + flag.uppercased().replacing("-", with: "_")
    }

    /// Reaches a source as a member with these settings would.
    init(_ source: StandbySettings) {
        urls = source.endpoints
        tls = source.tls
        allowsPlainLogin = true
        guard !source.user.isEmpty else { return }
        login = .with {
            $0.name = source.user
            $0.password = source.password
        }
    }

    /// These settings as those of a member for its source.
    var asSource: StandbySettings {
        var source = StandbySettings()
        source.endpoints = urls
        source.caFile = tls.trustedCAFile
        source.certFile = tls.certificateFile
        source.keyFile = tls.keyFile
        source.skipsVerification = tls.skipsVerification
        source.user = login?.name ?? ""
        source.password = login?.password ?? ""
        return source
    }

    /// A copy of these settings that falls back on the local member's peers.
    var addingGuessedURLs: EndpointFlags {
        var all = self
        all.urls = urls + guessedURLs
        all.guessedURLs = []
        return all
    }

    /// A copy of these settings that accepts a member's certificate at any address.
    var acceptingAnyHost: EndpointFlags {
        var other = self
        other.tls.checksHost = false
        return other
    }

    /// This command's client certificate and the CA that expires last, as far as they are used and readable.
    var certificates: [CertificateReport] {
        guard urls.contains(where: \.scheme.isSecure) else { return [] }
        let own = readableCertificates(in: tls.certificateFile).first
        let ca = readableCertificates(in: tls.trustedCAFile).max { $0.notAfter < $1.notAfter }
        return [(own, "client", tls.certificateFile), (ca, "CA", tls.trustedCAFile)].compactMap {
            certificate, use, file in
            certificate.map { CertificateReport($0, use: use, file: file, urls: []) }
        }
    }

    private func parse(_ words: [String]) throws(CommandError) -> [EndpointURL] {
        guard !words.isEmpty else { throw .usage("--endpoints is empty") }
        // As in etcdctl, an endpoint without a scheme uses TLS if certificates are given.
        let scheme: EndpointURL.Scheme =
            tls.trustedCAFile.isEmpty && tls.certificateFile.isEmpty ? .http : .https
        return try words.map { (word) throws(CommandError) in
            do throws(ValueError) {
                return try EndpointURL(endpoint: word, defaultScheme: scheme)
            } catch {
                throw .usage("--endpoints: \"\(word)\" is not valid: expected \(error.expected)")
            }
        }
    }

    /// Takes the address of the local member, and its certificates unless others are given.
    private mutating func applyDefaults(_ member: LocalMember) {
        let settings: Configuration
        do throws(ConfigurationError) {
            settings = try member.load().configuration
        } catch {
            return Console.warn("martlet: not using \(member.source): \(error)")
        }
        // TLS needs the advertised URL, because a certificate is for that host, not for the address that is bound.
        let advertised = settings.advertiseClientURLs.first
        let plain = settings.listenClientURLs.first { !$0.scheme.isSecure }.map { url in
            let isAny = ["0.0.0.0", "::"].contains(url.host)
            return url.scheme.isUnix
                ? EndpointURL(valid: "unix://\(member.path(url.host))") ?? url
                : EndpointURL(scheme: .http, host: isAny ? "127.0.0.1" : url.host, port: url.port)
        }
        urls = [plain ?? Self.loopbackURL(of: settings, member) ?? advertised].compactMap { $0 }
        if tls.trustedCAFile.isEmpty { tls.trustedCAFile = member.path(settings.trustedCAFile) }
        let folder =
            settings.caDirectory.isEmpty ? nil : CAFolder(member.path(settings.caDirectory))
        if tls.certificateFile.isEmpty, settings.requiresClientCertificate {
            tls.certificateFile = member.path(settings.certFile)
            tls.keyFile = member.path(settings.keyFile)
            // The administrator's certificate exists once the member has the CA's key.
            if let folder, InputFile.isFile(folder.certificateFile(of: .admin)) {
                tls.certificateFile = folder.certificateFile(of: .admin)
                tls.keyFile = folder.keyFile(of: .admin)
                var poll = Poll(seconds: 1)
                while folder.isReplacingAdministrator, poll.pause() {}
            }
        }
        // A list that has this member is newer than the flags, unless all members have moved.
        if let known = folder?.members.map(\.client), let advertised, known.contains(advertised) {
            guessedURLs = known.filter { $0 != advertised }
            return
        }
        guard let advertised, !advertised.scheme.isUnix,
            let own = settings.initialAdvertisePeerURLs.first
        else {
            return
        }
        let listed = settings.initialCluster.flatMap(\.peerURLs).map {
            (host: $0.host, port: Optional($0.port))
        }
        guessedURLs = (settings.martletMembers.hosts + listed).compactMap { host, port in
            let peerPort = port ?? own.port
            guard (host, peerPort) != (own.host, own.port) else { return nil }
            return EndpointURL(
                scheme: advertised.scheme, host: host, port: advertised.port + peerPort - own.port)
        }
    }

    /// Nil unless the member is behind a NAT, whose public address may not lead back to it.
    private static func loopbackURL(of settings: Configuration, _ member: LocalMember)
        -> EndpointURL?
    {
        guard let advertised = settings.advertiseClientURLs.first,
            let listening = settings.listenClientURLs.first, listening.host == "0.0.0.0",
            !settings.caDirectory.isEmpty, HostAddresses.isRemote(advertised.host),
            readableCertificates(in: member.path(settings.certFile)).first?.isFor("127.0.0.1")
                == true
        else { return nil }
        return EndpointURL(scheme: .https, host: "127.0.0.1", port: listening.port)
    }

    private static func promptForPassword(of name: String) -> String {
        guard !ShellCommand.isDqlite else { return "" }
        // A pipe is not read, because it may carry the command's input.
        guard isatty(STDIN_FILENO) == 1 else {
            Console.warn(
                "martlet: there is no terminal to ask for a password: set ETCDCTL_PASSWORD or --password"
            )
            return ""
        }
        var original = termios()
        tcgetattr(STDIN_FILENO, &original)
        // Ctrl-C ends the line instead of killing the process, which would leave the terminal's echo off.
        let interrupt: UInt8 = 3
        var withoutEcho = original
        withoutEcho.c_lflag &= ~tcflag_t(ECHO | ISIG)
        withUnsafeMutableBytes(of: &withoutEcho.c_cc) { $0[Int(VEOL)] = interrupt }
        tcsetattr(STDIN_FILENO, TCSAFLUSH, &withoutEcho)
        let prompt = Array("Password of \(RowText.line(name)): ".utf8)
        _ = write(STDERR_FILENO, prompt, prompt.count)
        var line = [UInt8](repeating: 0, count: 4096)
        let typed = line.withUnsafeMutableBytes { read(STDIN_FILENO, $0.baseAddress, $0.count) }
        tcsetattr(STDIN_FILENO, TCSANOW, &original)
        Console.warn("")
        let bytes = line.prefix(max(0, typed))
        if bytes.last == interrupt { _exit(128 + SIGINT) }
        return String(decoding: bytes.prefix { $0 != UInt8(ascii: "\n") }, as: UTF8.self)
    }

    /// A copy of these settings for another cluster.
    func replacingEndpoints(with text: String) throws(CommandError) -> EndpointFlags {
        var other = self
        other.urls = try parse(MemberSeeds.words(of: text))
        other.guessedURLs = []
        other.allowsPlainLogin = other.urls.contains { $0.scheme == .http }
        return other
    }

    /// A copy of these settings with `url` as the only endpoint, such as a URL from the member list.
    func only(_ url: EndpointURL) -> EndpointFlags {
        var one = self
        one.urls = [url]
        one.guessedURLs = []
        return one
    }

    /// When a wait that starts now ends, in monotonic nanoseconds.
    func deadline(unlessGiven nanoseconds: UInt64) -> UInt64 {
        MonotonicClock.nanoseconds + (timeout.map { UInt64($0) * 1_000_000 } ?? nanoseconds)
    }

    func target(_ url: EndpointURL) -> ClientTarget {
        ClientTarget(
            host: url.host, port: url.scheme.isUnix ? nil : url.port,
            tls: url.scheme.isSecure ? tls : nil)
    }

    /// Logs in and returns the token; empty without a user, or if the password may not be sent to a plain HTTP `url`.
    func logIn(_ client: GRPCClient, at url: EndpointURL) throws(ClientError) -> String {
        guard let login, url.scheme != .http || allowsPlainLogin else { return "" }
        do throws(ClientError) {
            return (try client.call(.authenticate, login.encoded()) as ReceivedAuthenticateResponse)
                .token
        } catch .refused(EtcdError.authNotEnabled.status) {
            // As in etcdctl, the call proceeds without a token.
            return ""
        }
    }

    /// Runs `body`, and converts a `ClientError` to a `CommandError` for the user.
    static func withClientErrors<Result>(
        _ body: () throws(ClientError) -> Result
    ) throws(CommandError) -> Result {
        do throws(ClientError) {
            return try body()
        } catch {
            throw commandError(error)
        }
    }

    static func commandError(_ error: ClientError) -> CommandError {
        let anonymous = [EtcdError.userNameEmpty, .userNotFound].map {
            ClientError.refused($0.status)
        }
        let hint =
            anonymous.contains(error) && !ShellCommand.isDqlite
            ? ". Authentication is on: pass --user, or the certificate of a user" : ""
        // A member's error may quote stored bytes, and older releases do not escape them.
        return .refused(RowText.line("\(error)\(hint)"))
    }
}
