// UserMirror.swift: keeps a standby's users and roles equal to the source's.
// Belongs here: detecting a change. Never here: storing users (Member/Standby/Executor+Following.swift).
// Only a snapshot has password hashes, so one is downloaded after each change.

internal import Calls
internal import Etcd
internal import Member
internal import Offline
internal import Storage

/// The users of one session.
final class UserMirror {
    private static let intervalMilliseconds: UInt64 = 10_000

    private let store: StandbyStore
    private let source: SourceClient
    private var schedule = Schedule(milliseconds: intervalMilliseconds, pauseFactor: 20)
    private var lastCheck = Tick(milliseconds: 0)

    init(store: StandbyStore, source: SourceClient) {
        self.store = store
        self.source = source
    }

    /// Relaying cannot pause after a slow download, because it needs a recent check.
    func isDue(at now: Tick) -> Bool {
        store.record.relays
            ? now.since(lastCheck) >= Self.intervalMilliseconds : schedule.isDue(at: now)
    }

    /// Copies the users if they have changed.
    ///
    /// - Parameter confirms: whether to rule out an undetectable change too, and to record that they are current.
    func synchronize(confirms: Bool) throws(StandbyFailure) {
        let start = store.host.now
        let second = store.host.second
        // Members relay only while the users are known to be current.
        let recordsCheck = store.record.relays
        let confirms = confirms || store.record.sourceNeedsLogin
        let isChanged = try hasChanged()
        if isChanged ?? confirms {
            try store.apply(.users(try users(), second: second))
        } else if confirms || recordsCheck && isChanged != nil {
            try store.apply(.users(nil, second: second))
        }
        if store.record.sourceNeedsLogin { try store.apply(.sourceNeedsLogin(false)) }
        schedule.ran(for: store.host.now.since(start), until: store.host.now)
        lastCheck = start
    }

    /// Downloads the source's users and roles, unless it has none.
    func users() throws(StandbyFailure) -> EtcdAuth {
        if let status = try source.authStatus(), !status.isEnabled, try names(.userList).isEmpty,
            try names(.roleList).isEmpty
        {
            var none = EtcdAuth()
            none.revision = max(1, status.revision)
            return none
        }
        return try spooling(try source.snapshot().users)
    }

    func ownUsers() throws(StandbyFailure) -> AuthState {
        try store.read { (keys, _) throws(StorageError) in try AuthState.read(on: keys.connection) }
    }

    private func names(_ list: Method) throws(StandbyFailure) -> [[UInt8]] {
        (try source.call(list) as SourceNames).names.map(\.array)
    }

    /// Throws unless the source has the users that a former primary has changed, which no key would reveal.
    func requireOwnUsers() throws(StandbyFailure) {
        let ours = try ownUsers()
        guard ours.revision > 1 else { return }
        let isOlder =
            if let theirs = try source.authStatus() {
                (theirs.revision, theirs.isEnabled ? 1 : 0) < (
                    ours.revision, ours.isEnabled ? 1 : 0
                )
            } else {
                try hasChanged() == true
            }
        if isOlder { throw .diverged("the source has older users than this cluster") }
    }

    /// Returns nil if only a snapshot can tell.
    func hasChanged() throws(StandbyFailure) -> Bool? {
        let ours = try ownUsers()
        if let theirs = try source.authStatus() {
            // Only enabling authentication keeps the auth revision, so the pair never decreases.
            let current = (max(1, theirs.revision), theirs.isEnabled ? 1 : 0)
            let copied = (store.record.authRevision, ours.isEnabled ? 1 : 0)
            guard current >= copied else {
                throw .diverged("the source has older users than the standby: it was restored")
            }
            return current != copied
        }
        if source.hasToken, !ours.isEnabled { return true }
        let users = try names(.userList)
        let roles = try names(.roleList)
        guard users == ours.users.map(\.name), roles == ours.roles.map(\.name) else { return true }
        return users.isEmpty && roles.isEmpty ? false : nil
    }
}
