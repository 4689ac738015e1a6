// S3Credentials.swift: the key with which requests are signed, fetched again before it expires.
// Belongs here: caching and refreshing. Never here: where a key comes from (BucketAccess+Keys.swift).
// A key is refreshed by the request that needs it, so an idle member makes no requests.

internal import Machine
internal import Settings
internal import Synchronization

/// The credentials of a bucket's requests.
final class S3Credentials: Sendable {
    private struct State {
        /// The last valid credential source from the AWS config and credentials files.
        var source: CredentialSource
        var reloadProblem: String?
        var key: AccessKey?
        var refreshAt: Int64 = 0
    }

    /// A key is replaced this long before it expires, or after half of its lifetime if that is later.
    private static let marginSeconds: Int64 = 300
    /// After a failed refresh, the old key is used for this long before the next attempt.
    private static let retrySeconds: Int64 = 5

    private let access: BucketAccess
    private let state: Mutex<State>
    /// Held during a refresh, so that concurrent requests share one.
    private let refreshing = Mutex(())

    init(_ access: BucketAccess) {
        self.access = access
        state = Mutex(State(source: access.source))
    }

    /// A suffix for error messages if reloading the AWS config or credentials file failed; otherwise empty.
    var reloadNote: String {
        state.withLock { $0.reloadProblem }.map { " (cannot reload the key: \($0))" } ?? ""
    }

    /// Returns the cached key, or fetches a new one if a refresh is due.
    func key(stopping: StopSignal) throws(S3Error) -> AccessKey {
        try refreshing.withLock { (_) throws(S3Error) in try currentKey(stopping: stopping) }
    }

    private func currentKey(stopping: StopSignal) throws(S3Error) -> AccessKey {
        guard !stopping.isTriggered else { throw .stopped }
        let now = WallClock.secondsSince1970
        let cached = state.withLock { $0 }
        if let key = cached.key, now < cached.refreshAt { return key }
        let source = reloadSource()
        // A key in a profile has no known expiry, so the files are reread for each request.
        if case .profileKey(let key) = source { return key }
        do throws(S3Error) {
            let key = try access.fetchKey(from: source, stopping: stopping)
            let refreshAt = key.expiry.map { $0 - min(Self.marginSeconds, max(0, $0 - now) / 2) }
            state.withLock {
                $0.key = key
                $0.refreshAt = refreshAt ?? .max
            }
            return key
        } catch {
            // Fall back to the cached key until it expires.
            if let key = cached.key, let expiry = key.expiry, now < expiry {
                let retryAt = min(WallClock.secondsSince1970 + Self.retrySeconds, expiry)
                state.withLock { $0.refreshAt = retryAt }
                return key
            }
            guard case .credentials(let reason) = error else { throw error }
            throw .credentials(reason + reloadNote)
        }
    }

    /// Forces the next request to fetch a new key, unless the rejected one has been replaced already.
    func invalidate(_ rejected: AccessKey) {
        state.withLock { if $0.key == rejected { $0.refreshAt = 0 } }
    }

    /// Rereads the AWS files; keeps the last valid source if they are unusable, or if more than the key has changed.
    private func reloadSource() -> CredentialSource {
        do throws(ConfigurationError) {
            let source = try access.reloadedSource()
            state.withLock {
                $0.source = source
                $0.reloadProblem = nil
            }
        } catch {
            let problem = "\(error)"
            state.withLock { $0.reloadProblem = problem }
        }
        return state.withLock { $0.source }
    }
}
