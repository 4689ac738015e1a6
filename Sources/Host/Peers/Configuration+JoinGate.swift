// Configuration+JoinGate.swift: derives the authentication for automatic joins from the settings.
// Belongs here: choosing the credential, reading the token file. Never here: verifying requests (JoinGate.swift).

internal import Etcd
package import Member
package import Settings

extension Configuration {
    /// Shorter secrets could be guessed.
    private static let secretBytesMin = 16
    private static let secretBytesMax = 4096

    package var allowsAutomaticJoin: Bool {
        !martletMembers.isEmpty || discovery.registry.isOn && discovery.registry.fallback == .join
    }

    /// The gate that authenticates incoming join requests and signs this member's own.
    package func joinGate() throws(ConfigurationError) -> JoinGate {
        let challengeKey = (0..<32).map { _ in UInt8.random(in: .min ... .max) }
        return JoinGate(try joinKey(), challengeKey: challengeKey)
    }

    /// The gate for a command, which only signs outgoing requests.
    package func commandJoinGate() throws(ConfigurationError) -> JoinGate {
        JoinGate(joinTokenFile.isEmpty ? .certificate : .secret(try joinSecret()), challengeKey: [])
    }

    private func joinSecret() throws(ConfigurationError) -> [UInt8] {
        var secret = try ConfigurationFile.readBytes(joinTokenFile)
        while let last = secret.last, [0x20, 0x0a, 0x0d, 0x09].contains(last) {
            secret.removeLast()
        }
        guard (Self.secretBytesMin...Self.secretBytesMax).contains(secret.count) else {
            throw .conflict(
                text: """
                    --martlet-join-token-file: \(joinTokenFile) must hold at least \(Self.secretBytesMin) bytes; \
                    generate a token with "openssl rand -hex 32"
                    """)
        }
        return secret
    }

    private func joinKey() throws(ConfigurationError) -> JoinGate.Method {
        guard allowsAutomaticJoin else { return .closed }
        guard joinTokenFile.isEmpty else { return .secret(try joinSecret()) }
        // An explicit CA file is required, because anyone can get a certificate from the system's CAs.
        let isChecked =
            listenPeerURLs.allSatisfy(\.scheme.isSecure) && peerTLS.requiresCertificate
            && !peerTLS.trustedCAFile.isEmpty && peerTLS.distinguishesMembers
        if isChecked { return .certificate }
        // The discovery token can serve as the secret: anyone who knows it could have registered as an initial member.
        let token = initialClusterToken.split(separator: "/").last ?? ""
        if discovery.registry.isOn, token.utf8.count >= Self.secretBytesMin {
            return .secret(Array(initialClusterToken.utf8))
        }
        throw .conflict(
            text:
                """
                --martlet-members: without peer mTLS (--peer-trusted-ca-file), anybody could join: give all \
                members the same --martlet-join-token-file
                """)
    }
}
