// EndpointFlags.swift: where a member is, who asks it, and whom the asker believes: for commands that ask one.
// Belongs here: etcdctl's flags and variables, and those of the dqlite shell. Never here: connections
// (Transport/Client), what is asked.
// Source: etcdctl/README.md of etcd.

internal import Etcd
internal import Glibc
internal import Offline
internal import Settings
internal import Transport

/// Where the member is, who asks, and whom it believes: etcdctl's flags.
struct EndpointFlags {
    static let all = [
        CommandFlag(
            "endpoints", default: "127.0.0.1:2379",
            "Client URLs of members. The first reachable one is used."),
        CommandFlag(
            "cacert", default: "", "CA certificates for HTTPS. Defaults to the system's CAs."),
        CommandFlag("cert", short: "c", default: "", "TLS client certificate."),
        CommandFlag("key", short: "k", default: "", "Private key of the client certificate."),
        CommandFlag(
            "insecure-skip-tls-verify", default: "false",
            "Skip verification of the server's certificate. Allows man-in-the-middle attacks."),
        CommandFlag("user", default: "", "NAME:PASSWORD, or NAME with --password."),
        CommandFlag("password", default: "", "Password for --user."),
    ]

    private let targets: [ClientTarget]
    private let login: AuthenticateRequest?

    /// - Parameter nodes: HOST:PORT of members that share one certificate, in the place of --endpoints.
    init(_ flags: CommandFlags, nodes: [String]? = nil) throws(OfflineError) {
        func text(_ name: String) -> String {
            let variable = "ETCDCTL_" + name.uppercased().replacing("-", with: "_")
            // Its variables are about its endpoints.
            guard nodes == nil, !flags.isGiven(name), let value = getenv(variable) else {
                return flags.text(name)
            }
            return String(cString: value)
        }
        var tls = ClientTLS()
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
            // The certificate of k8s-dqlite's nodes is its own authority.
            (tls.trustedCAFile, tls.checksHost) = (tls.certificateFile, false)
        }
        // As etcdctl: certificates mean TLS where the endpoint does not say.
        let isSecure = !tls.trustedCAFile.isEmpty || !tls.certificateFile.isEmpty
        var targets: [ClientTarget] = []
        let words = nodes ?? text("endpoints").split(separator: ",").map(String.init)
        for word in words {
            let full = word.contains("://") ? "\(word)" : "\(isSecure ? "https" : "http")://\(word)"
            do throws(ValueProblem) {
                let url = try EndpointURL(full)
                targets.append(
                    ClientTarget(
                        host: url.host, port: url.scheme.isUnix ? nil : url.port,
                        tls: url.scheme.isSecure ? tls : nil))
            } catch {
                throw .usage("--endpoints: \"\(word)\" is not valid: expected \(error.expected)")
            }
        }
        guard !targets.isEmpty else { throw .usage("--endpoints is empty") }
        self.targets = targets
        let (name, password) = text("user").splitOnce(at: ":")
        login =
            name.isEmpty
            ? nil : .with { ($0.name, $0.password) = (name, password ?? text("password")) }
    }

    /// Connects to the first member that can be reached, and logs in; returns the token, empty without a user.
    func connect() throws(OfflineError) -> (GRPCClient, token: String) {
        var reasons: [String] = []
        for target in targets {
            let client: GRPCClient
            do throws(ClientError) {
                client = try GRPCClient(to: target)
            } catch {
                reasons.append("\(error)")
                continue
            }
            guard let login else { return (client, "") }
            return try Self.asking { () throws(ClientError) in
                try client.begin(Method.authenticate.path, login.encoded())
                guard let answer = try client.next(), try client.next() == nil else {
                    throw .foreign(reason: "no response to the login request")
                }
                do throws(WireError) {
                    return (client, try LoginToken(decoding: answer).token)
                } catch {
                    throw .foreign(reason: "the login response cannot be read: \(error)")
                }
            }
        }
        throw .refused(reasons.joined(separator: "; "))
    }

    /// Runs a piece of a call.
    static func asking<Result>(
        _ body: () throws(ClientError) -> Result
    ) throws(OfflineError) -> Result {
        do throws(ClientError) {
            return try body()
        } catch {
            // A member's error may quote stored bytes, and older releases do not escape them.
            throw .refused(RowText.line("\(error)"))
        }
    }
}

/// What a client needs of an AuthenticateResponse.
struct LoginToken: FieldMessage {
    var token = ""

    static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(2, &token)
    }
}
