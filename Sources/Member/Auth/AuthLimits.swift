// AuthLimits.swift: limits on users, roles, logins and their caches and queues.
// Belongs here: limits and their reasons. Never here: user settings (Settings).

package enum AuthLimits {
    /// Changing any user reloads all users, at about 1 us each.
    static let usersMax = 100_000
    static let rolesMax = 100_000
    static let rolesPerUserMax = 10_000
    static let permissionsPerRoleMax = 100_000

    /// Active logins of all users; each takes about 250 bytes in memory and 100 in the store.
    static let loginsMax = 200_000
    /// Keeps one user from evicting all other users' logins; Go clients log in once per stream.
    static let loginsPerUserMax = 10_000
    /// The per-user limit for names longer than `shortNameBytesMax`, because each login holds a copy of the name.
    static let loginsPerLongNameMax = 8
    static let shortNameBytesMax = 256
    /// Each expired login deletes one row.
    static let expiredLoginsPerBatchMax = 500
    /// The size of a SHA-256 digest.
    static let digestBytes = 32

    /// The number of letters in a token's secret; 52^16 gives 91 bits (A3).
    package static let secretLength = 16
    /// The longest token that is accepted; a JWT signed with 4096-bit RSA has about 900 bytes.
    package static let tokenBytesMax = 8192
    /// The size of an event loop's token cache, which is cleared when it is full.
    package static let tokensPerLoopMax = 4096
    /// Limits the calls per loop that wait for another member's login to replicate, and the messages of each call.
    package static let waitingMessagesMax = 1024
    /// The total size of the waiting messages of a loop; one message has at most 2 MiB.
    package static let waitingBytesMax = 16 << 20
    /// The overhead charged per waiting message, so that empty messages count against `waitingBytesMax`.
    package static let waitingMessageCost = 64

    /// A login is renewed at most this often per lifetime, and lives one such interval longer so it never expires
    /// early.
    package static let renewalsPerLifetime: UInt64 = 8

    /// Passwords queued for hashing; at 60 ms each on one thread, the last waits for 4 s.
    package static let hashesWaitingMax = 64
    /// Below this queue length, no host is refused.
    package static let hashesFreeMax = hashesWaitingMax / 2
    /// The queued hashes allowed per host above `hashesFreeMax`, which leaves slots for other hosts.
    package static let hashesPerHostMax = 8
    /// Bytes per event loop of logins that wait for a hash; logins with the same password share one hash.
    package static let loginsWaitingBytesMax = 64 << 20
    /// The bytes allowed per password once `loginsWaitingBytesMax` is exceeded.
    package static let loginsWaitingShareBytes = loginsWaitingBytesMax / hashesWaitingMax
    /// The overhead charged per waiting login, in addition to its name and password.
    package static let waitingLoginCost = 1024
    /// How often an event loop polls whether another loop has hashed the same password.
    package static let hashPollMilliseconds: UInt64 = 10
    /// Jobs queued for a worker thread, 1 KiB each: password hashes, and token signatures for successful logins.
    package static let computationsWaitingMax = 65_536
    /// The maximum password length; bcrypt ignores further bytes.
    package static let passwordBytesMax = 72
    /// Verified passwords that a member caches, at about 150 bytes each.
    static let cachedPasswordsMax = 10_000
    /// How long a verified password stays cached after its last use.
    static let passwordCacheMilliseconds: UInt64 = 300_000
}
