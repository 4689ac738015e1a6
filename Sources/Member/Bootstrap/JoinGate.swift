// JoinGate.swift: who may found, join or resize a cluster at its members' peer URLs.
// Belongs here: proofs. Never here: certificates (Transport), what is done for whoever may ask.
//
// Where peers speak plain text they share a secret, which is never sent: whoever asks gets a challenge, and proves with
// it that he knows the secret. A challenge holds for some seconds. What is overheard can be sent again until then, and
// asks for the same once more, which changes nothing.

package import Etcd

/// The proofs that a member takes and gives.
package struct JoinGate: Sendable {
    /// What lets somebody in.
    package enum Key: Sendable {
        /// Nothing does: this cluster's members are added by hand.
        case closed
        /// The connection's certificate, which was checked before anything was said.
        case certificate
        case secret([UInt8])
    }

    private let key: Key
    /// Drawn by the process; signs its challenges.
    private let challengeKey: [UInt8]

    /// How long a challenge holds, in milliseconds.
    private static let challengeLifetimeMilliseconds: UInt64 = 30_000

    package init(_ key: Key, challengeKey: [UInt8]) {
        (self.key, self.challengeKey) = (key, challengeKey)
    }

    /// Whether nobody is let in without a proof of the secret.
    package var needsSecret: Bool {
        if case .secret = key { true } else { false }
    }

    /// What somebody has to prove himself with.
    package func challenge(now: Tick) -> Bytes {
        let end = Self.bytes(of: now.milliseconds + Self.challengeLifetimeMilliseconds)
        return Bytes(end + SecretDigest.of(end, key: challengeKey))
    }

    /// Why a question is not answered; nil if it is.
    package func refusal(_ request: AuthenticatedRequest, _ kind: PeerFrame, now: Tick) -> String?
    {
        switch key {
        case .closed:
            return
                "this cluster does not use automatic membership: start its members with --martlet-members"
        case .certificate: return nil
        case .secret(let secret):
            let challenge = request.challenge.array
            guard challenge.count == 8 + SecretDigest.byteCount,
                Self.constantTimeEquals(
                    SecretDigest.of(Array(challenge.prefix(8)), key: challengeKey), challenge.dropFirst(8)),
                challenge.prefix(8).reduce(0, { $0 << 8 | UInt64($1) }) >= now.milliseconds,
                Self.constantTimeEquals(
                    Self.proof(of: request, kind, secret), request.proof.array[...])
            else { return "the secret in --martlet-join-token-file does not match this member's" }
            return nil
        }
    }

    /// A question as another member takes it, which gave this challenge.
    package func request(
        _ content: [UInt8], _ kind: PeerFrame, to challenge: Bytes
    ) -> AuthenticatedRequest {
        var request = AuthenticatedRequest.with {
            ($0.content, $0.challenge) = (Bytes(content), challenge)
        }
        if case .secret(let secret) = key {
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

    /// Compares without telling by its time where the first difference is.
    private static func constantTimeEquals(_ left: [UInt8], _ right: ArraySlice<UInt8>) -> Bool {
        left.count == right.count && zip(left, right).reduce(0) { $0 | ($1.0 ^ $1.1) } == 0
    }
}
