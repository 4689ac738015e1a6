// S3Credentials.swift: the key with which requests are signed, fetched again before it expires.
// Belongs here: caching and refreshing. Never here: where a key comes from (BucketAccess+Keys.swift).
// A key is refreshed by the request that needs it, so an idle member makes no requests.

internal import Machine
internal import Settings
internal import Synchronization

/// The credentials of one thread's requests.
final class S3Credentials: Sendable {
    private struct State {
        /// The last source that the shared files resolved to.
        var source: CredentialSource
        var reloadProblem: String?
        var key: AccessKey?
        var refreshAt: Int64 = 0
    }

    /// A key is replaced this long before it expires, or after half of its lifetime if that is later.
    private static let marginSeconds: Int64 = 300

    private let access: BucketAccess
    private let state: Mutex<State>

    init(_ access: BucketAccess) {
        self.access = access
        state = Mutex(State(source: access.source))
    }

    /// What to add to an error if the key could not be reloaded from the shared files; otherwise empty.
    var reloadNote: String {
        state.withLock { $0.reloadProblem }.map { " (cannot reload the key: \($0))" } ?? ""
    }

    /// A key that is valid now.
    func key(stopping: StopSignal) throws(S3Error) -> AccessKey {
        let now = WallClock.secondsSince1970
        let cached = state.withLock { $0 }
        if let key = cached.key, now < cached.refreshAt { return key }
        let source = reloadSource()
        // The files do not say when their key expires, so they are read for each request.
        if case .profileKey(let key) = source { return key }
        do throws(S3Error) {
            let key = try access.fetchKey(from: source, stopping: stopping)
            let refreshAt = key.expiry.map { $0 - min(Self.marginSeconds, max(0, $0 - now) / 2) }
            state.withLock { ($0.key, $0.refreshAt) = (key, refreshAt ?? .max) }
            return key
        } catch {
            // The old one will do until it expires.
            if let key = cached.key, now < key.expiry ?? now { return key }
            guard case .credentials(let reason) = error else { throw error }
            throw .credentials(reason + reloadNote)
        }
    }

    /// Has the next request fetch a key, because the server has refused this one.
    func invalidate() { state.withLock { $0.refreshAt = 0 } }

    /// Keeps the last good source while the files are missing, incomplete or changed in more than the key.
    private func reloadSource() -> CredentialSource {
        do throws(ConfigurationError) {
            let source = try access.reloadedSource()
            state.withLock { ($0.source, $0.reloadProblem) = (source, nil) }
        } catch {
            let problem = "\(error)"
            state.withLock { $0.reloadProblem = problem }
        }
        return state.withLock { $0.source }
    }
}
