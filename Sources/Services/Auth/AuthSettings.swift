// AuthSettings.swift: how users prove who they are, as the operator chose.
// Belongs here: settings. Never here: flags (Settings), keys as files (JWTKeySource.swift).
// Source: flags.tsv: --auth-token, --auth-token-ttl, --bcrypt-cost, --client-cert-auth.

package import Etcd
package import Member

/// What users get when they log in.
package enum TokenKind: Sendable {
    /// A secret that the cluster remembers while it is used.
    case simple
    /// A signed statement that says for itself who it is for.
    case jwt(JWTProvider)
    /// Nothing: nobody can log in with a password.
    case none
}

/// Settings of proving who one is.
package struct AuthSettings: Sendable {
    package var tokens: TokenKind
    /// Seconds that a simple token lives after its last use.
    package var tokenTTLSeconds: UInt64
    /// The work of a new password's hash.
    package var bcryptCost: Int
    /// Whether the common name of a verified client certificate is a user's name (A13).
    package var trustsCertificates: Bool
    /// Methods that need no user on this member, although their rule asks for one.
    package var anonymousMethods: [Method] = []
    /// Whose passwords are being hashed; here, as all event loops of a member have the same settings.
    let hashing = HashingSlots()
    /// Those found to be right lately; here for the same reason.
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
