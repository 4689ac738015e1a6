// AuthLimits.swift: limits on users, roles, logins and their caches and queues.
// Belongs here: limits and their reasons. Never here: user settings (Settings).

package enum AuthLimits {
    /// Limited because a change to any user reloads all users, which takes about 1 µs per user.
    static let usersMax = 100_000
    static let rolesMax = 100_000
    static let rolesPerUserMax = 10_000
    static let permissionsPerRoleMax = 100_000

    /// Active logins (issued tokens) of all users; each takes about 250 bytes in memory and 100 in the store.
    static let loginsMax = 200_000
    /// Keeps one user from evicting all other users' logins; Go clients log in once per stream.
    static let loginsPerUserMax = 10_000
    /// Replaces `loginsPerUserMax` if a user's name exceeds `shortNameBytesMax`, because each login copies the name.
    static let loginsPerLongNameMax = 8
    static let shortNameBytesMax = 256
    /// Bounds the work of one write batch, in which each expired login deletes one row.
    static let expiredLoginsPerBatchMax = 500
    /// The size of a SHA-256 digest.
    static let digestBytes = 32

    /// The number of letters in a token's secret; 52^16 gives 91 bits (Rules.md A3).
    package static let secretLength = 16
    /// The longest token that is accepted; a JWT signed with 4096-bit RSA has about 900 bytes.
    package static let tokenBytesMax = 8192
    /// The size of an event loop's token cache, which is cleared when it is full.
    package static let tokensPerLoopMax = 4096
    /// Limits both the calls per event loop that wait until this member applies their login, and each call's messages.
    package static let waitingMessagesMax = 1024
    /// The total size of those waiting messages per member; by default, one message has at most 2 MiB.
    package static let waitingBytesMax = 16 << 20
    /// The overhead charged per waiting message, so that empty messages count against `waitingBytesMax`.
    package static let waitingMessageCost = 64

    /// How often per token lifetime an event loop tells the leader that a token in its cache is still in use.
    ///
    /// The leader extends each login by one such interval, so that it cannot expire before a use is reported.
    package static let renewalsPerLifetime: UInt64 = 8

    /// Passwords queued for hashing; at 60 ms each on one thread, the last waits for 4 s.
    package static let hashesWaitingMax = 64
    /// While fewer hashes than this are queued, `hashesPerHostMax` does not apply.
    package static let hostLimitThreshold = hashesWaitingMax / 2
    /// The most queued hashes per client host once the queue reaches `hostLimitThreshold`, so others get slots.
    package static let hashesPerHostMax = 8
    /// The memory per member for logins that wait for a password hash; identical logins share one hash.
    package static let loginsWaitingBytesMax = 64 << 20
    /// The memory that the logins waiting for one hash may always use, even beyond `loginsWaitingBytesMax`.
    package static let loginsWaitingShareBytes = loginsWaitingBytesMax / hashesWaitingMax
    /// The overhead charged per waiting login, in addition to its name and password.
    package static let waitingLoginCost = 1024
    /// How often an event loop checks whether another loop has finished hashing the password that both need.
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
