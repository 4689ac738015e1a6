// JoinGate.swift: authenticates requests at the peer URLs to bootstrap, join or resize a cluster.
// Belongs here: challenges and proofs. Never here: certificates (Transport), executing the requests.
//
// Peers without TLS share a secret, which is never sent: the requester gets a challenge and returns an HMAC of the
// challenge and its request. A captured request can be replayed until the challenge expires. The requests are
// idempotent, but a replayed resize can override a later one.

package import Etcd

/// Creates and verifies the proofs in membership requests.
package struct JoinGate: Sendable {
    /// How requests are authenticated.
    package enum Method: Sendable {
        /// All requests are refused, because this cluster's members are added manually.
        case closed
        /// By the connection's certificate, which the TLS handshake has already verified.
        case certificate
        case secret([UInt8])
    }

    private let method: Method
    /// A random key of this process that signs its challenges.
    private let challengeKey: [UInt8]

    private static let challengeLifetimeMilliseconds: UInt64 = 30_000

    package init(_ method: Method, challengeKey: [UInt8]) {
        self.method = method
        self.challengeKey = challengeKey
    }

    package var needsSecret: Bool {
        if case .secret = method { true } else { false }
    }

    /// Returns a new challenge: its expiry time, signed with `challengeKey`.
    package func challenge(now: Tick) -> Bytes {
        let end = Self.bytes(of: now.milliseconds + Self.challengeLifetimeMilliseconds)
        return Bytes(end + SecretDigest.of(end, key: challengeKey))
    }

    /// Returns the reason for refusing a request; nil if the request is authenticated.
    package func refusal(_ request: AuthenticatedRequest, _ kind: PeerFrame, now: Tick) -> String? {
        switch method {
        case .closed:
            return
                "this cluster does not use automatic membership: start its members with --martlet-members"
        case .certificate: return nil
        case .secret(let secret):
            let challenge = request.challenge.array
            guard challenge.count == 8 + SecretDigest.byteCount,
                Self.constantTimeEquals(
                    SecretDigest.of(Array(challenge.prefix(8)), key: challengeKey),
                    challenge.dropFirst(8)),
                challenge.prefix(8).reduce(0, { $0 << 8 | UInt64($1) }) >= now.milliseconds,
                Self.constantTimeEquals(
                    Self.proof(of: request, kind, secret), request.proof.array[...])
            else { return "the secret in --martlet-join-token-file does not match this member's" }
            return nil
        }
    }

    /// Builds an authenticated request for the member that issued `challenge`.
    package func request(
        _ content: [UInt8], _ kind: PeerFrame, to challenge: Bytes
    ) -> AuthenticatedRequest {
        var request = AuthenticatedRequest.with {
            $0.content = Bytes(content)
            $0.challenge = challenge
        }
        if case .secret(let secret) = method {
            request.proof = Bytes(Self.proof(of: request, kind, secret))
        }
        return request
    }

    private static func proof(
        of request: AuthenticatedRequest, _ kind: PeerFrame, _ secret: [UInt8]
    ) -> [UInt8] {
        SecretDigest.of(
            [kind.rawValue] + request.challenge.array + request.content.array, key: secret)
    }

    private static func bytes(of number: UInt64) -> [UInt8] {
        stride(from: 56, through: 0, by: -8).map { UInt8(truncatingIfNeeded: number >> UInt64($0)) }
    }

    private static func constantTimeEquals(_ left: [UInt8], _ right: ArraySlice<UInt8>) -> Bool {
        left.count == right.count && zip(left, right).reduce(0) { $0 | ($1.0 ^ $1.1) } == 0
    }
}
