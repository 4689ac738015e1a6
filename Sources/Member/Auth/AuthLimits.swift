// AuthLimits.swift: the bounds of users, roles, logins and of what is kept about them.
// Belongs here: numbers with their reason. Never here: user settings (Settings).

package enum AuthLimits {
    /// Users; a change of any reads all of them anew, at about 1 us each.
    static let usersMax = 100_000
    /// Roles.
    static let rolesMax = 100_000
    /// Roles of one user.
    static let rolesPerUserMax = 10_000
    /// Permissions of one role.
    static let permissionsPerRoleMax = 100_000

    /// Logins that have not ended, of all users: about 250 bytes each in memory, and 100 in the store.
    static let loginsMax = 200_000
    /// The same of one user, so that nobody ends those of all others; clients of Go log in for each stream.
    static let loginsPerUserMax = 10_000
    /// The same of a user whose name is longer than `shortNameBytesMax`: each login has a copy of the name.
    static let loginsPerLongNameMax = 8
    static let shortNameBytesMax = 256
    /// Logins ended in one batch, a row each.
    static let expiredLoginsPerBatchMax = 500
    /// SHA-256.
    static let digestBytes = 32

    /// Letters of a token's secret: 52^16 are 91 bits (A3).
    package static let secretLength = 16
    /// Bytes of the longest token that is looked at; a JWT signed with RSA of 4096 bits has about 900.
    package static let tokenBytesMax = 8192
    /// Tokens that an event loop remembers; then it begins anew.
    package static let tokensPerLoopMax = 4096
    /// Calls of a loop that wait until a login of another member has come here, and messages of each.
    package static let waitingMessagesMax = 1024
    /// Bytes of all these messages together; the greatest has 2 MiB.
    package static let waitingBytesMax = 16 << 20
    /// What a message takes of them besides its bytes: empty ones must not be free.
    package static let waitingMessageCost = 64

    /// A login is renewed when it is used this part of its lifetime after the last renewal, and lives as much
    /// longer: so it never ends too early.
    package static let renewalsPerLifetime: UInt64 = 8

    /// Passwords that wait to be hashed: at 60 ms each on one thread, the last waits for 4 s.
    package static let hashesWaitingMax = 64
    /// As long as so few wait, nobody is refused.
    package static let hashesFreeMax = hashesWaitingMax / 2
    /// Beyond that a host may have so many: so others find a place.
    package static let hashesPerHostMax = 8
    /// Bytes of the logins of an event loop that wait for hashes: those with the same password wait for one.
    package static let loginsWaitingBytesMax = 64 << 20
    /// Beyond that those with one password may have so many.
    package static let loginsWaitingShareBytes = loginsWaitingBytesMax / hashesWaitingMax
    /// What a call takes of them besides name and password.
    package static let waitingLoginCost = 1024
    /// How often an event loop looks whether another one has hashed the same password, in milliseconds.
    package static let hashPollMilliseconds: UInt64 = 10
    /// Pieces of work that wait for a thread: hashes, and signatures for logins whose password was right; 1 KiB each.
    package static let computationsWaitingMax = 65_536
    /// Bytes of the longest password: bcrypt looks at no more.
    package static let passwordBytesMax = 72
    /// Passwords found to be right that a member remembers, at about 150 bytes.
    static let cachedPasswordsMax = 10_000
    /// How long it does so after their last use, in milliseconds.
    static let passwordCacheMilliseconds: UInt64 = 300_000
}
