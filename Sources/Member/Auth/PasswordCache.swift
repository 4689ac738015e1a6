// PasswordCache.swift: a cache of recently verified passwords, which makes repeated logins cheap.
// Belongs here: what is cached, and for how long. Never here: checking a password hash (PasswordHash.swift).
// Clients that log in on every call, as etcdctl does, must not cost one hash per call.
//
// An entry is a digest of the user, the stored hash and the password, keyed with a random secret of this process. It
// cannot be looked up without the password, does not outlive the process, and no longer matches once the stored hash
// changes. Wrong passwords are never cached, so every wrong guess costs a full hash.

internal import Synchronization

/// Recently verified passwords; shared by all event loops.
package final class PasswordCache: Sendable {
    private struct State {
        /// Empty before the first event loop gave one.
        var key: [UInt8] = []
        /// Until when each counts.
        var expiries = LRUList<Tick>()
    }

    private let state = Mutex(State())

    package init() {}

    /// Gives the key of all digests; the first counts.
    ///
    /// - Parameter key: Random bytes that nobody else has.
    package func begin(key: [UInt8]) {
        state.withLock { state in
            if state.key.isEmpty { state.key = key }
        }
    }

    /// What a password is known by here, together with the user that it is said for.
    ///
    /// - Parameter hash: the stored one; empty if there is no such user.
    package func digest(name: [UInt8], hash: [UInt8], password: [UInt8]) -> [UInt8] {
        let key = state.withLock { $0.key }
        precondition(!key.isEmpty, "a password is looked up before there is a key")
        // Lengths keep one pair from reading like another.
        var message: [UInt8] = []
        for part in [name, hash, password] {
            withUnsafeBytes(of: UInt64(part.count).littleEndian) { message.append(contentsOf: $0) }
            message.append(contentsOf: part)
        }
        return SecretDigest.of(message, key: key)
    }

    /// Whether a password was right, and used, not long ago; if so it counts for as long again.
    package func containsAndRenews(_ digest: [UInt8], now: Tick) -> Bool {
        state.withLock { state in
            guard let end = state.expiries[digest], now < end else { return false }
            state.expiries.set(Self.expiry(from: now), for: digest)
            return true
        }
    }

    /// Notes a password that is right, in the place of the one that was unused for longest if there are too many.
    package func add(_ digest: [UInt8], now: Tick) {
        state.withLock { state in
            state.expiries.set(Self.expiry(from: now), for: digest)
            if state.expiries.count > AuthLimits.cachedPasswordsMax, let first = state.expiries.first {
                state.expiries.remove(first.digest)
            }
        }
    }

    private static func expiry(from now: Tick) -> Tick {
        now.advanced(milliseconds: AuthLimits.passwordCacheMilliseconds)
    }
}
