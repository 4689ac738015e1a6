// JoinService.swift: hands the keys of a managed CA to a host that presents a token, or that was admitted earlier.
// Belongs here: rate limits, and the checks that need the connection or a clock. Never here: consuming the token
// (CARecord+Rules.swift), framing (JoinWire.swift).
// It runs on the replica's event loop, so it reads no file.

internal import Calls
internal import Etcd
internal import Formatting
internal import Host
internal import Logging
internal import Machine
internal import Member
internal import Settings
internal import Synchronization
internal import Transport

final class JoinService: Sendable {
    private let keeper: CAKeeper
    private let settings: [String]
    private let logger: Logger
    private let refusals: RateLimitedWarning
    private let perAddress = PeerFailureThrottle(
        intervalNanoseconds: 10_000_000_000, reportsMax: 20)
    /// Only the leader knows the newest tokens, so an unknown one costs a log entry; all addresses share this limit.
    private let unknownTokens = PeerFailureThrottle(
        intervalNanoseconds: 10_000_000_000, reportsMax: 10)

    private static let clockSkewSecondsMax: UInt64 = 60
    /// Longer than the connection may last.
    private static let waitMilliseconds: UInt64 = 10_000

    init(keeper: CAKeeper, settings: [String], logger: Logger) {
        self.keeper = keeper
        self.settings = settings
        self.logger = logger
        refusals = RateLimitedWarning(logger)
    }

    /// Whether the cluster has recorded the certificate's key; true for any before a CA has been adopted.
    func isAdmitted(_ certificate: PeerCertificate?) -> Bool {
        let record = keeper.view.withLock { $0.record }
        return record.isEmpty || record.host(withKey: certificate?.pin) != nil
    }

    /// Nil unless the host was admitted; a certificate is no proof of that, because a removed host can sign one.
    func keys(for certificate: PeerCertificate?) -> [UInt8]? {
        let view = keeper.view.withLock { $0 }
        return view.record.host(withKey: certificate?.pin) == nil ? nil : Array(view.keys.utf8)
    }

    func handle(
        _ bytes: [UInt8], from address: String, on peers: PeerNetwork,
        _ respond: @escaping ([UInt8]) -> Void
    ) {
        func refuse(_ text: String, isTransient: Bool = false, needsNewKeys: Bool = false) {
            refusals.log(
                "refused a host that presented a token",
                ["address": "\(address)", "reason": "\(text)"],
                at: MonotonicClock.now)
            respond(
                JoinResponse.with {
                    $0.outcome.refusal = text
                    $0.outcome.isTransient = isTransient
                    $0.outcome.needsNewKeys = needsNewKeys
                }.encoded())
        }
        let now = Int64(MonotonicClock.nanoseconds)
        let busy = "there are too many attempts to join"
        guard perAddress.count(address, at: now) != nil else {
            return refuse(busy, isTransient: true)
        }
        guard let join = JoinRequest(valid: bytes) else {
            return refuse("the request is malformed")
        }
        let digest = JoinToken.digest(of: join.secret)
        let isKnown = keeper.view.withLock { $0.record.tokens.contains { $0.digest == digest } }
        guard isKnown || unknownTokens.count("", at: now) != nil else {
            return refuse(busy, isTransient: true)
        }
        let request: CARequest
        do throws(CARefusal) {
            request = try Self.request(for: join, from: address, now: WallClock.secondsSince1970)
        } catch {
            return refuse(error.text)
        }
        let deadline = MonotonicClock.now.advanced(milliseconds: Self.waitMilliseconds)
        peers.submit(
            .control(.ca(request)), byteCount: bytes.count, while: { MonotonicClock.now < deadline }
        ) {
            [self] outcome in
            guard case .message(let message) = outcome, let response = CAResponse(valid: message)
            else {
                return refuse(
                    outcome.refusal ?? "the leader's response is malformed", isTransient: true)
            }
            guard response.refusal.isEmpty else {
                return refuse(
                    response.refusal, isTransient: response.isTransient,
                    needsNewKeys: response.needsNewKeys)
            }
            logger.info(
                "admitted a host",
                metadata: [
                    "name": "\(join.name)", "address": "\(address)", "token": "\(request.token.id)",
                ])
            respond(admission(of: request.host.pin, response).encoded())
        }
    }

    private func admission(of pin: String, _ outcome: CAResponse) -> JoinResponse {
        let view = keeper.view.withLock { $0 }
        var response = JoinResponse.with {
            $0.outcome = outcome
            $0.settings = settings
            $0.outcome.record = outcome.record.withoutTokens
        }
        // Without the keys, the host tries again.
        guard let key = PrivateKey.all(pem: view.ownKey).first else { return response }
        var endorsements = SignedEndorsements(text: view.endorsements)
        endorsements.add(pin, generation: outcome.record.generation, by: key)
        response.endorsements = endorsements.text
        response.privateKeys = view.keys
        return response
    }

    /// Checks what does not depend on the cluster, and returns the request for the leader.
    static func request(for join: JoinRequest, from address: String, now: Int64) throws(CARefusal)
        -> CARequest
    {
        guard ManagedCA.isValid(name: join.name),
            join.replaces.isEmpty || DomainName.isValid(join.replaces),
            join.administrator.isEmpty || JoinToken.isDigest(join.administrator),
            let url = EndpointURL(valid: join.peerURL), url.scheme == .https,
            let key = PublicKey(signingRequest: join.signingRequest.array)
        else { throw CARefusal("the request has an invalid name, address or key") }
        guard join.clock > 0, (join.clock - now).magnitude <= clockSkewSecondsMax else {
            throw CARefusal(
                "the clock of this host differs from the member's, which shows \(Units.time(seconds: now)): "
                    + "synchronize both, and try again")
        }
        let isLocal = address.hasPrefix("127.") || address == "::1"
        // A host with several addresses may connect from another one, but a NAT hides all of them.
        let isReachable = url.isLoopback ? isLocal : url.host == address || join.source == address
        guard !url.isBindable || isReachable else {
            throw CARefusal(
                "this host's connections arrive from \(address), so the members may not reach it at \(url.host). "
                    + "Give --address that address, or a host name")
        }
        return .with {
            $0.action = .admit
            $0.name = join.replaces
            $0.now = now
            $0.peerURL = url.description
            $0.host.name = join.name
            $0.host.pin = key.pin
            $0.host.administrators = [join.administrator].filter { !$0.isEmpty }
            $0.token.digest = JoinToken.digest(of: join.secret)
        }
    }
}
