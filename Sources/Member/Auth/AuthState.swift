// AuthState.swift: users, roles and permissions at one auth revision, in memory.
// Belongs here: permission checks. Never here: changes (Executor+Auth.swift), rules per RPC (AccessTable.swift).
// Source: Rules.md A1, A2, A7. The state is an immutable snapshot of the tables, loaded and replaced as a whole.

package import Etcd
package import Storage

/// The auth tables at one revision; confined to one thread, because it caches permissions without a lock.
package final class AuthState {
    /// The name of both the superuser and its role.
    package static let root = Array("root".utf8)

    package let isEnabled: Bool
    /// Counts changes of users, roles and permissions (Rules.md A2).
    package let revision: UInt64
    /// Sorted by name.
    package let users: [AuthUserRow]
    /// Sorted by name.
    package let roles: [AuthRoleRow]
    // Looked up by name, never iterated.
    private let userIndexes: [[UInt8]: Int]
    private let roleIndexes: [[UInt8]: Int]
    // The effective permissions of each user, computed on first use.
    private var grants: [[UInt8]: Grant] = [:]
    private var grantBytes = 0
    /// The estimated memory use of the users, roles and permissions.
    let byteCount: Int

    /// The memory overhead of a row, in addition to its names and keys.
    static let rowBytes = 128

    /// A user's effective permissions.
    package final class Grant {
        /// Whether the user has the role "root".
        package let isRoot: Bool
        let readable: KeyRanges
        let writable: KeyRanges

        fileprivate init(isRoot: Bool, permissions: [AuthPermissionRow]) {
            self.isRoot = isRoot
            readable = KeyRanges(
                permissions.filter { $0.kind != .write }.map { ($0.key, $0.rangeEnd) })
            writable = KeyRanges(
                permissions.filter { $0.kind != .read }.map { ($0.key, $0.rangeEnd) })
        }
    }

    /// The initial state: authentication is disabled, and there are no users or roles.
    package convenience init() {
        self.init(isEnabled: false, revision: 1, users: [], roles: [])
    }

    init(isEnabled: Bool, revision: UInt64, users: [AuthUserRow], roles: [AuthRoleRow]) {
        self.isEnabled = isEnabled
        self.revision = revision
        self.users = users
        self.roles = roles
        let userBytes = users.lazy.map { user in
            user.roles.reduce(Self.rowBytes + user.name.count + user.hash.count) {
                $0 + Self.rowBytes + $1.count
            }
        }
        let roleBytes = roles.lazy.map { role in
            role.permissions.reduce(Self.rowBytes + role.name.count) { $0 + $1.byteCount }
        }
        byteCount = userBytes.reduce(0, +) + roleBytes.reduce(0, +)
        userIndexes = Dictionary(uniqueKeysWithValues: zip(users.map(\.name), users.indices))
        roleIndexes = Dictionary(uniqueKeysWithValues: zip(roles.map(\.name), roles.indices))
    }

    convenience init(_ table: AuthTable) throws(StorageError) {
        self.init(
            isEnabled: try table.isEnabled(), revision: try table.revision(),
            users: try table.users(), roles: try table.roles())
    }

    /// Loads the auth tables; returns the initial state if they do not exist yet.
    package static func read(on connection: Connection) throws(StorageError) -> AuthState {
        guard try AuthTable.exists(on: connection) else { return AuthState() }
        return try AuthState(AuthTable(connection: connection))
    }

    /// Identifies this state, so that a change can be detected without reading the tables.
    package var mark: AuthMark { AuthMark(revision: revision, isEnabled: isEnabled) }

    package func user(_ name: [UInt8]) -> AuthUserRow? { userIndexes[name].map { users[$0] } }

    package func role(_ name: [UInt8]) -> AuthRoleRow? { roleIndexes[name].map { roles[$0] } }

    /// Returns a user's effective permissions; nil if the user does not exist.
    func grant(of name: [UInt8]) -> Grant? {
        if let known = grants[name] { return known }
        guard let user = user(name) else { return nil }
        let permissions = user.roles.flatMap { role($0)?.permissions ?? [] }
        let newGrant = Grant(isRoot: user.roles.contains(Self.root), permissions: permissions)
        // Bound the cache: many users may share one large role, and each user's grant copies that role's key ranges.
        if grantBytes > max(2 * byteCount, 1 << 20) {
            grants = [:]
            grantBytes = 0
        }
        grantBytes += permissions.reduce(0) { $0 + $1.byteCount }
        grants[name] = newGrant
        return newGrant
    }

    // MARK: checks for when authentication is enabled

    /// Rejects a caller that is not a current user, or that authenticated at an older auth revision.
    ///
    /// Used for requests that read or write keys. Clients retry after `authRevisionOld`.
    package func checkUserAndRevision(_ caller: Caller?) throws(EtcdError) -> Grant {
        guard let caller, !caller.name.isEmpty else { throw .userNameEmpty }
        guard caller.revision >= revision else { throw .authRevisionOld }
        return try checkUser(caller)
    }

    /// Rejects a caller that is not a current user, and returns its current permissions.
    ///
    /// As in etcd, the auth revision is ignored: otherwise any auth change could make a renewal fail,
    /// and a lock holder would lose its lock.
    package func checkUser(_ caller: Caller?) throws(EtcdError) -> Grant {
        guard let caller, !caller.name.isEmpty else { throw .userNameEmpty }
        guard let grant = grant(of: caller.name) else { throw .permissionDenied }
        return grant
    }

    /// Rejects a caller that does not have the role "root" now; as in etcd, the caller's auth revision is ignored.
    package func checkRoot(_ caller: Caller?) throws(EtcdError) {
        guard let caller, !caller.name.isEmpty else { throw .userNameEmpty }
        guard let grant = grant(of: caller.name) else { throw .userNotFound }
        guard grant.isRoot else { throw .permissionDenied }
    }

    /// Requires the role "root", unless the caller is the user `name` (Rules.md A9).
    package func checkRoot(_ caller: Caller?, orIsUser name: [UInt8]) throws(EtcdError) {
        if let caller, caller.name == name, user(name) != nil { return }
        try checkRoot(caller)
    }

    /// Requires the role "root", unless the caller has `role` (Rules.md A9).
    package func checkRoot(_ caller: Caller?, orHasRole role: [UInt8]) throws(EtcdError) {
        if let caller, user(caller.name)?.roles.contains(role) == true { return }
        try checkRoot(caller)
    }
}

/// Identifies a state of the auth tables by revision and enabled flag; it is stored in every `StateHeader`.
package struct AuthMark: Equatable, Sendable {
    let rawValue: UInt64

    init(revision: UInt64, isEnabled: Bool) {
        rawValue = revision << 1 | (isEnabled ? 1 : 0)
    }

    package var revision: UInt64 { rawValue >> 1 }
    package var isEnabled: Bool { rawValue & 1 == 1 }

    private static let headerShift: Int64 = 8
    private static let headerMask: Int64 = 1 << StoreAccess.headerShift - 1

    init(header: StateHeader) {
        rawValue = UInt64(header.spare & Self.headerMask) >> UInt64(Self.headerShift)
    }

    init(rawValue: UInt64) {
        self.rawValue = rawValue
    }

    /// The value for `StateHeader.spare`: this mark, with the alarm kinds in the low 8 bits.
    func spare(alarmKinds: UInt8) -> Int64 {
        Int64(bitPattern: rawValue << UInt64(Self.headerShift)) & Self.headerMask
            | Int64(alarmKinds)
    }
}

extension AuthPermissionRow {
    var byteCount: Int { AuthState.rowBytes + key.count + rangeEnd.count }
}
