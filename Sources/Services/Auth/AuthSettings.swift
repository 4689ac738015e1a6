// AuthSettings.swift: the authentication settings of a member.
// Belongs here: settings. Never here: flags (Settings), key files (JWTKeySource.swift).
// Source: flags.tsv: --auth-token, --auth-token-ttl, --bcrypt-cost, --client-cert-auth.

package import Etcd
package import Member

/// The kind of token that a login returns.
package enum TokenKind: Sendable {
    /// A random secret, which the cluster stores until it has been unused for `tokenTTLSeconds`.
    case simple
    /// A signed token that contains the user's name.
    case jwt(JWTProvider)
    /// Password logins are disabled.
    case none
}

package struct AuthSettings: Sendable {
    package var tokens: TokenKind
    /// How long a simple token stays valid after its last use.
    package var tokenTTLSeconds: UInt64
    /// The cost factor for newly set passwords.
    package var bcryptCost: Int
    /// Whether the common name of a verified client certificate is a user's name (Rules.md A13).
    package var trustsCertificates: Bool
    /// Methods that this member allows without authentication, even though they normally require it.
    package var anonymousMethods: [Method] = []
    /// Limits concurrent password hashing; kept here so that all event loops of a member share one limit.
    let hashing = HashingSlots()
    /// Recently verified passwords; shared by all event loops.
    let passwords = PasswordCache()

    package init(
        tokens: TokenKind = TokenKind.simple, tokenTTLSeconds: UInt64 = 300,
        bcryptCost: Int = PasswordHash.costDefault, trustsCertificates: Bool = false
    ) {
        self.tokens = tokens
        self.tokenTTLSeconds = tokenTTLSeconds
        self.bcryptCost = bcryptCost
        self.trustsCertificates = trustsCertificates
    }
}
