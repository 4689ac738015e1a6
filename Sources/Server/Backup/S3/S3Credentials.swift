// S3Credentials.swift: the key with which requests are signed, fetched again before it expires.
// Belongs here: caching and refreshing. Never here: where a key comes from (BucketAccess+Keys.swift).
// A key is refreshed by the request that needs it, so an idle member asks nobody.

internal import Machine
internal import Settings
internal import Synchronization

/// The credentials of one thread's requests.
final class S3Credentials: Sendable {
    /// A key is replaced this long before it expires, or after half of its lifetime if that is later.
    private static let marginSeconds: Int64 = 300

    private let access: BucketAccess
    private let cached = Mutex<(key: AccessKey, refreshAt: Int64)?>(nil)

    init(_ access: BucketAccess) { self.access = access }

    /// A key that is valid now.
    func key(stopping: StopSignal) throws(S3Fault) -> AccessKey {
        let now = WallClock.secondsSince1970
        let known = cached.withLock { $0 }
        if let known, now < known.refreshAt { return known.key }
        do throws(S3Fault) {
            let key = try access.fetchKey(stopping: stopping)
            let refreshAt = key.expiry.map { $0 - min(Self.marginSeconds, max(0, $0 - now) / 2) }
            cached.withLock { $0 = (key, refreshAt ?? .max) }
            return key
        } catch {
            // The old one will do until it expires.
            guard let known, now < known.key.expiry ?? now else { throw error }
            return known.key
        }
    }

    /// Has the next request fetch a key, because the server has refused this one.
    func invalidate() { cached.withLock { $0?.refreshAt = 0 } }
}
