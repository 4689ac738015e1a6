// UserMirror.swift: keeps a standby's users and roles equal to the source's.
// Belongs here: detecting a change. Never here: storing users (Member/Standby/Executor+Following.swift).
// Only a snapshot has password hashes, so one is downloaded after each change.

internal import Calls
internal import Etcd
internal import Member
internal import Offline
internal import Storage

/// The users of one session.
struct UserMirror {
    private let store: StandbyStore
    private let source: SourceClient
    private(set) var schedule = Schedule(milliseconds: 10_000, pauseFactor: 20)

    init(_ store: StandbyStore, _ source: SourceClient) {
        (self.store, self.source) = (store, source)
    }

    /// Copies the users if they have changed.
    ///
    /// - Parameter confirms: whether to rule out an undetectable change too, and to record that they are current.
    mutating func synchronize(confirms: Bool) throws(StandbyFailure) {
        let (start, second) = (store.host.now, store.host.second)
        if try hasChanged() ?? confirms {
            let snapshot = try source.snapshot()
            try store.apply(.users(try spooling(snapshot.users), second: second))
        } else if confirms {
            try store.apply(.users(nil, second: second))
        }
        schedule.ran(for: store.host.now.since(start), until: store.host.now)
    }

    /// Returns nil if only a snapshot can tell.
    private func hasChanged() throws(StandbyFailure) -> Bool? {
        let ours = try store.read { (keys, _) throws(StorageError) in
            try AuthState.read(on: keys.connection)
        }
        if let theirs = try source.authStatus() {
            // Only enabling authentication keeps the auth revision, so the pair never decreases.
            let (current, copied) = (
                (max(1, theirs.revision), theirs.isEnabled ? 1 : 0),
                (store.record.authRevision, ours.isEnabled ? 1 : 0)
            )
            guard current >= copied else {
                throw .diverged("the source has older users than the standby: it was restored")
            }
            return current != copied
        }
        if source.hasToken, !ours.isEnabled { return true }
        let users = (try source.call(.userList) as SourceNames).names.map(\.array)
        let roles = (try source.call(.roleList) as SourceNames).names.map(\.array)
        guard users == ours.users.map(\.name), roles == ours.roles.map(\.name) else { return true }
        return users.isEmpty && roles.isEmpty ? false : nil
    }
}
