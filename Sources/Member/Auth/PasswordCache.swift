// PasswordCache.swift: a cache of recently verified passwords, which makes repeated logins cheap.
// Belongs here: what is cached, and for how long. Never here: checking a password hash (PasswordHash.swift).
// Without it, clients that log in on every call, as etcdctl does, would cost one slow bcrypt hash per call.
//
// An entry is a digest of the user, the stored hash and the password, keyed with a random secret of this process. It
// cannot be looked up without the password, does not outlive the process, and no longer matches once the stored hash
// changes. Wrong passwords are never cached, so every wrong guess costs a full hash.

package import Etcd
internal import Synchronization

/// Recently verified passwords; shared by all event loops.
package final class PasswordCache: Sendable {
    private struct State {
        /// The HMAC key; empty until the first event loop calls `begin`.
        var key: [UInt8] = []
        var expiries = LRUList<Tick>()
    }

    private let state = Mutex(State())

    package init() {}

    /// Sets the secret random key for all digests; only the first call has an effect.
    package func begin(key: [UInt8]) {
        state.withLock { state in
            if state.key.isEmpty { state.key = key }
        }
    }

    /// Returns the cache key for a login attempt.
    ///
    /// - Parameter hash: the stored password hash; empty if the user does not exist.
    package func digest(name: [UInt8], hash: [UInt8], password: [UInt8]) -> [UInt8] {
        let key = state.withLock { $0.key }
        precondition(!key.isEmpty, "a password is looked up before there is a key")
        // Length prefixes keep different inputs from producing the same message.
        var message: [UInt8] = []
        for part in [name, hash, password] {
            withUnsafeBytes(of: UInt64(part.count).littleEndian) { message.append(contentsOf: $0) }
            message.append(contentsOf: part)
        }
        return SecretDigest.of(message, key: key)
    }

    /// Returns whether the digest is cached and unexpired, and if so renews it.
    package func renewIfPresent(_ digest: [UInt8], now: Tick) -> Bool {
        state.withLock { state in
            guard let end = state.expiries[digest], now < end else { return false }
            state.expiries.set(Self.expiry(from: now), for: digest)
            return true
        }
    }

    /// Caches a verified password, evicting the least recently used entry if the cache is full.
    package func add(_ digest: [UInt8], now: Tick) {
        state.withLock { state in
            state.expiries.set(Self.expiry(from: now), for: digest)
            if state.expiries.count > AuthLimits.cachedPasswordsMax,
                let first = state.expiries.first
            {
                state.expiries.remove(first.digest)
            }
        }
    }

    private static func expiry(from now: Tick) -> Tick {
        now.advanced(milliseconds: AuthLimits.passwordCacheMilliseconds)
    }
}
