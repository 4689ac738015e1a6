// TokenPresenter.swift: presents a token to the members that `martlet cluster join` names.
// Belongs here: reading the token, choosing a member, and retries. Never here: verifying it (JoinConnection.swift).
// No message quotes the token, or an argument that may be one.

internal import Calls
internal import Etcd
internal import Glibc
internal import Host
internal import Machine
internal import Offline
internal import Settings
internal import Transport

struct TokenPresenter {
    let token: JoinToken
    let addresses: [(host: String, port: Int)]

    /// How long a cluster may be without a leader, or too busy.
    private static let retryNanoseconds: UInt64 = 45_000_000_000
    private static let fileBytesMax = 4096

    init(_ flags: CommandFlags) throws(CommandError) {
        guard flags.isGiven("token") != flags.isGiven("token-file") else {
            throw .usage(
                "give either --token or --token-file; \"martlet token create\" on a member prints the command"
            )
        }
        let text =
            flags.isGiven("token") ? flags.text("token") : try Self.read(flags.text("token-file"))
        guard let token = JoinToken(text) else {
            throw .usage(
                "the token is incomplete or mistyped: expected mlt1-, 32 digits, a dash and 64 digits"
            )
        }
        guard case .success(let seeds) = Result(catching: { try MemberSeeds(flags.files[0]) }),
            !seeds.hosts.isEmpty, !flags.files[0].contains(token.secret)
        else {
            throw .usage("HOST must be the address of a member, such as 10.0.0.1 or 10.0.0.1:2380")
        }
        self.token = token
        addresses = seeds.hosts.map { ($0.host, $0.port ?? JoinCommand.defaultPeerPort) }
    }

    private static func read(_ path: String) throws(CommandError) -> String {
        guard JoinToken(path) == nil else {
            throw .usage("--token-file needs a file; use --token for the token itself")
        }
        return try SecretInput.read(path, flag: "token-file", bytesMax: fileBytesMax)
    }

    /// Connects to the first member, beginning with the one at `start`, that has the token's CA.
    func connect(from start: Int = 0) throws(CommandError) -> JoinConnection {
        var startup = Startup()
        while true {
            var reasons: [String] = []
            var isClosed = false
            for offset in addresses.indices {
                let (host, port) = addresses[(start + offset) % addresses.count]
                do throws(ClientError) {
                    return try JoinConnection(host: host, port: port, pin: token.pin)
                } catch {
                    reasons.append(Self.explain(error, at: "port \(port) of \(host)"))
                    isClosed = isClosed || error.fault == .refused
                }
            }
            guard isClosed, startup.pause() else {
                throw .refused(RowText.line(reasons.joined(separator: "; ")))
            }
        }
    }

    private static func explain(_ error: ClientError, at place: String) -> String {
        switch error.fault {
        case .refused, .timedOut:
            "\(error). Check that its member runs, and that firewalls let this host reach \(place)"
        case .untrustedCertificate:
            "\(error), so the token was not sent. It is mistyped, is for another cluster, or is older than a "
                + "rotation of the CA"
        case .unknownName, .lookupTimedOut: "\(error)"
        default: "\(place) is not the peer port of a member with a managed CA: \(error)"
        }
    }

    /// Returns the response that has admitted this host, with the key that signs its certificates.
    func present(_ plan: MemberPlan, keysIn folder: CAFolder, replacing name: String)
        throws(CommandError)
        -> JoinResponse
    {
        var request = JoinRequest.with {
            $0.secret = token.secret
            $0.name = plan.name
            $0.peerURL = plan.peer.description
            $0.replaces = name
        }
        func addKeys() throws(CommandError) {
            let key = try folder.key(of: .member)
            request.signingRequest = Bytes(try refusingOnError { try key.signingRequest() })
            request.administrator = try folder.administrators()[0]
        }
        try addKeys()
        let deadline = MonotonicClock.nanoseconds + Self.retryNanoseconds
        var attempts = 0
        var hasNewKeys = false
        var last = ""
        while true {
            let connection = try connect(from: attempts)
            request.clock = WallClock.secondsSince1970
            request.source =
                HostAddresses.isOwn(plan.peer.host) ? connection.localAddress ?? "" : ""
            var isFinal = false
            var needsNewKeys = false
            var reason = "the member has not loaded the CA's key yet"
            do throws(ClientError) {
                let response: JoinResponse = try GRPCClient.decode(
                    try connection.exchange(request.encoded()))
                let pins = PrivateKey.all(pem: response.privateKeys).map(\.publicKey.pin)
                if let pin = response.outcome.record.memberIssuer?.pin, pins.contains(pin) {
                    return response
                }
                if !response.outcome.refusal.isEmpty {
                    reason = RowText.line(response.outcome.refusal)
                    isFinal = !response.outcome.isTransient
                    needsNewKeys = response.outcome.needsNewKeys
                }
            } catch {
                reason = "\(error)"
            }
            if needsNewKeys, !exchange(&hasNewKeys, with: true) {
                try folder.discardKeys()
                try addKeys()
                continue
            }
            guard !isFinal else { throw .refused(reason) }
            guard MonotonicClock.nanoseconds < deadline else {
                throw .refused("timed out: \(reason). See \"martlet status\" on a member")
            }
            if reason != last { Console.warn("martlet: waiting: \(reason)") }
            attempts = attempts + 1
            last = reason
            sleep(1)
        }
    }
}
