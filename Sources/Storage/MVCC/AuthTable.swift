// AuthTable.swift: the tables of users, roles, permissions and tokens.
// Belongs here: rows and their SQL statements. Never here: authorization (Member/Auth), plaintext passwords or tokens.
// Source: Rules.md A; etcd stores the same data in the messages authpb.User and authpb.Role.
//
//   auth_user(name, hash, no_password)        hash: bcrypt text ("$2a$10$..."), empty without a password
//   auth_user_role(user, role)                may name the role "root", which needs no row in auth_role
//   auth_role(name)
//   auth_permission(role, key, range_end, kind)   range_end: empty for one key, "\0" for no end; kind as in authpb
//   auth_token(digest, user, idx)             digest: SHA-256 of the secret; idx: the log entry that stored the token
//   meta: auth_enabled (1, or absent), auth_revision (absent: 1)
//
// Names are blobs, so that they compare bytewise as in etcd and may contain NUL.

/// A range of keys that a role may read, write, or both.
public struct AuthPermissionRow: Hashable, Sendable {
    /// The kind of access, with the values of authpb.Permission.Type.
    public enum Kind: Int64, Sendable {
        case read = 0
        case write = 1
        case readWrite = 2
    }

    /// The first key; never empty.
    public var key: [UInt8]
    /// The exclusive end of the range; empty for `key` alone, or one zero byte for all keys from `key` on.
    public var rangeEnd: [UInt8]
    /// The access that is granted on the range.
    public var kind: Kind

    /// Creates a permission.
    public init(key: [UInt8], rangeEnd: [UInt8], kind: Kind) {
        self.key = key
        self.rangeEnd = rangeEnd
        self.kind = kind
    }
}

/// A stored role.
public struct AuthRoleRow: Hashable, Sendable {
    /// The role's name in UTF-8.
    public var name: [UInt8]
    /// The role's permissions, sorted by key and range end.
    public var permissions: [AuthPermissionRow]

    /// Creates a role.
    public init(name: [UInt8], permissions: [AuthPermissionRow] = []) {
        self.name = name
        self.permissions = permissions
    }
}

/// A stored user.
public struct AuthUserRow: Hashable, Sendable {
    /// The user's name in UTF-8; never empty.
    public var name: [UInt8]
    /// The bcrypt hash of the password, as text; empty if the user has none.
    public var hash: [UInt8]
    /// Whether password login is disabled for the user.
    public var hasNoPassword: Bool
    /// The names of the user's roles, sorted bytewise.
    public var roles: [[UInt8]]

    /// Creates a user.
    public init(
        name: [UInt8], hash: [UInt8], hasNoPassword: Bool = false, roles: [[UInt8]] = []
    ) {
        self.name = name
        self.hash = hash
        self.hasNoPassword = hasNoPassword
        self.roles = roles
    }
}

/// An active login token; any client that knows its secret is authenticated as the user.
public struct AuthTokenRow: Hashable, Sendable {
    /// SHA-256 of the token's secret part.
    public var digest: [UInt8]
    /// The user's name.
    public var user: [UInt8]
    /// The index of the log entry that stored the token; a client sends this index together with the secret.
    public var index: UInt64

    /// Creates a token row.
    public init(digest: [UInt8], user: [UInt8], index: UInt64) {
        self.digest = digest
        self.user = user
        self.index = index
    }
}

/// The tables of users, roles and permissions; usable on the writer's or a reader's connection.
public struct AuthTable {
    private let meta: MetaTable
    private let format: FormatTable
    private let selectUsers: Statement
    private let selectUserRoles: Statement
    private let selectRoles: Statement
    private let selectPermissions: Statement
    private let replaceUser: Statement
    private let deleteUser: Statement
    private let insertUserRole: Statement
    private let deleteUserRole: Statement
    private let deleteUserRoles: Statement
    private let deleteRoleUsers: Statement
    private let insertRole: Statement
    private let deleteRole: Statement
    private let replacePermission: Statement
    private let deletePermission: Statement
    private let deletePermissions: Statement

    /// Prepares the statements; the tables must exist before their first use (`exists(on:)`, `Schema.isCurrent`).
    public init(connection: Connection) {
        meta = MetaTable(connection: connection)
        format = FormatTable(connection: connection)
        selectUsers = connection.statement(
            "SELECT name, hash, no_password FROM auth_user ORDER BY name")
        selectUserRoles = connection.statement(
            "SELECT user, role FROM auth_user_role ORDER BY user, role")
        selectRoles = connection.statement("SELECT name FROM auth_role ORDER BY name")
        selectPermissions = connection.statement(
            "SELECT role, key, range_end, kind FROM auth_permission ORDER BY role, key, range_end")
        replaceUser = connection.statement("INSERT OR REPLACE INTO auth_user VALUES(?, ?, ?)")
        deleteUser = connection.statement("DELETE FROM auth_user WHERE name = ?")
        insertUserRole = connection.statement(
            "INSERT OR IGNORE INTO auth_user_role VALUES(?, ?)")
        deleteUserRole = connection.statement(
            "DELETE FROM auth_user_role WHERE user = ? AND role = ?")
        deleteUserRoles = connection.statement("DELETE FROM auth_user_role WHERE user = ?")
        deleteRoleUsers = connection.statement("DELETE FROM auth_user_role WHERE role = ?")
        insertRole = connection.statement("INSERT OR IGNORE INTO auth_role VALUES(?)")
        deleteRole = connection.statement("DELETE FROM auth_role WHERE name = ?")
        replacePermission = connection.statement(
            "INSERT OR REPLACE INTO auth_permission VALUES(?, ?, ?, ?)")
        deletePermission = connection.statement(
            "DELETE FROM auth_permission WHERE role = ? AND key = ? AND range_end = ?")
        deletePermissions = connection.statement("DELETE FROM auth_permission WHERE role = ?")
    }

    /// Whether the tables exist; a new member has none until it applies its first entry.
    public static func exists(on connection: Connection) throws(StorageError) -> Bool {
        try Schema.hasTable("auth_token", on: connection)
    }

    // MARK: global state

    /// Whether authentication is enabled.
    public func isEnabled() throws(StorageError) -> Bool { try meta.value(.authEnabled) == 1 }

    /// Enables or disables authentication.
    ///
    /// In format 1, this also sets `format` in `meta` to 2 if enabled and to 1 if not; both numbers mean format 1.
    public func setEnabled(_ isEnabled: Bool) throws(StorageError) {
        if isEnabled {
            try meta.set(.authEnabled, to: 1)
        } else {
            try meta.remove(.authEnabled)
        }
        try format.recordAuth(hasAuth: isEnabled)
    }

    /// The auth revision, which starts at 1 and counts changes to users, roles and permissions (Rules.md A2).
    public func revision() throws(StorageError) -> UInt64 {
        UInt64(bitPattern: try meta.value(.authRevision) ?? 1)
    }

    /// Sets the auth revision.
    public func setRevision(_ revision: UInt64) throws(StorageError) {
        try meta.set(.authRevision, to: Int64(bitPattern: revision))
    }

    // MARK: users

    /// All users, sorted by name.
    public func users() throws(StorageError) -> [AuthUserRow] {
        defer {
            selectUsers.reset()
            selectUserRoles.reset()
        }
        var rows: [AuthUserRow] = []
        while try selectUsers.step() {
            rows.append(
                AuthUserRow(
                    name: Array(selectUsers.bytes(0)), hash: Array(selectUsers.bytes(1)),
                    hasNoPassword: selectUsers.integer(2) != 0))
        }
        // Both queries are sorted by user name, so a single merge pass joins them.
        var index = 0
        while try selectUserRoles.step() {
            let user = Array(selectUserRoles.bytes(0))
            while index < rows.count, rows[index].name.lexicographicallyPrecedes(user) {
                index += 1
            }
            guard index < rows.count, rows[index].name == user else { continue }
            rows[index].roles.append(Array(selectUserRoles.bytes(1)))
        }
        return rows
    }

    /// Inserts or replaces a user, including its set of roles.
    public func setUser(_ row: AuthUserRow) throws(StorageError) {
        replaceUser.bind(1, copying: row.name)
        replaceUser.bind(2, copying: row.hash)
        replaceUser.bind(3, row.hasNoPassword ? 1 : 0)
        try replaceUser.run()
        deleteUserRoles.bind(1, copying: row.name)
        try deleteUserRoles.run()
        for role in row.roles { try grant(role, to: row.name) }
    }

    /// Removes a user, if it exists.
    public func removeUser(_ name: [UInt8]) throws(StorageError) {
        deleteUser.bind(1, copying: name)
        try deleteUser.run()
        deleteUserRoles.bind(1, copying: name)
        try deleteUserRoles.run()
    }

    /// Grants a role to a user; idempotent.
    public func grant(_ role: [UInt8], to user: [UInt8]) throws(StorageError) {
        insertUserRole.bind(1, copying: user)
        insertUserRole.bind(2, copying: role)
        try insertUserRole.run()
    }

    /// Revokes a role from a user; idempotent.
    public func revoke(_ role: [UInt8], from user: [UInt8]) throws(StorageError) {
        deleteUserRole.bind(1, copying: user)
        deleteUserRole.bind(2, copying: role)
        try deleteUserRole.run()
    }

    // MARK: roles

    /// All roles, sorted by name.
    public func roles() throws(StorageError) -> [AuthRoleRow] {
        defer {
            selectRoles.reset()
            selectPermissions.reset()
        }
        var rows: [AuthRoleRow] = []
        while try selectRoles.step() {
            rows.append(AuthRoleRow(name: Array(selectRoles.bytes(0))))
        }
        var index = 0
        while try selectPermissions.step() {
            let role = Array(selectPermissions.bytes(0))
            while index < rows.count, rows[index].name.lexicographicallyPrecedes(role) {
                index += 1
            }
            let number = selectPermissions.integer(3)
            guard let kind = AuthPermissionRow.Kind(rawValue: number) else {
                throw .incompatible(file: "db", found: "a permission of kind \(number)")
            }
            guard index < rows.count, rows[index].name == role else { continue }
            rows[index].permissions.append(
                AuthPermissionRow(
                    key: Array(selectPermissions.bytes(1)),
                    rangeEnd: Array(selectPermissions.bytes(2)), kind: kind))
        }
        return rows
    }

    /// Adds a role, unless it exists.
    public func addRole(_ name: [UInt8]) throws(StorageError) {
        insertRole.bind(1, copying: name)
        try insertRole.run()
    }

    /// Removes a role with its permissions and grants; idempotent.
    public func removeRole(_ name: [UInt8]) throws(StorageError) {
        deleteRole.bind(1, copying: name)
        try deleteRole.run()
        deletePermissions.bind(1, copying: name)
        try deletePermissions.run()
        deleteRoleUsers.bind(1, copying: name)
        try deleteRoleUsers.run()
    }

    /// Grants a permission to a role, replacing any permission with the same key and range end.
    public func setPermission(
        _ permission: AuthPermissionRow, of role: [UInt8]
    ) throws(StorageError) {
        replacePermission.bind(1, copying: role)
        replacePermission.bind(2, copying: permission.key)
        replacePermission.bind(3, copying: permission.rangeEnd)
        replacePermission.bind(4, permission.kind.rawValue)
        try replacePermission.run()
    }

    /// Revokes a role's permission for a key and range end; idempotent.
    public func removePermission(
        key: [UInt8], rangeEnd: [UInt8], of role: [UInt8]
    ) throws(StorageError) {
        deletePermission.bind(1, copying: role)
        deletePermission.bind(2, copying: key)
        deletePermission.bind(3, copying: rangeEnd)
        try deletePermission.run()
    }
}

/// The table `auth_token`; usable on the writer's or a reader's connection.
public struct AuthTokenTable {
    private let selectAll: Statement
    private let select: Statement
    private let insert: Statement
    private let delete: Statement
    private let deleteAll: Statement

    /// Prepares the statements; the table must exist before their first use.
    public init(connection: Connection) {
        selectAll = connection.statement(
            "SELECT digest, user, idx FROM auth_token ORDER BY digest")
        select = connection.statement("SELECT user, idx FROM auth_token WHERE digest = ?")
        insert = connection.statement("INSERT OR REPLACE INTO auth_token VALUES(?, ?, ?)")
        delete = connection.statement("DELETE FROM auth_token WHERE digest = ?")
        deleteAll = connection.statement("DELETE FROM auth_token")
    }

    /// Calls `body` for each token, in order of digest.
    public func forEach(_ body: (AuthTokenRow) -> Void) throws(StorageError) {
        defer { selectAll.reset() }
        while try selectAll.step() {
            body(
                AuthTokenRow(
                    digest: Array(selectAll.bytes(0)), user: Array(selectAll.bytes(1)),
                    index: UInt64(bitPattern: selectAll.integer(2))))
        }
    }

    /// All tokens, sorted by digest.
    public func all() throws(StorageError) -> [AuthTokenRow] {
        var rows: [AuthTokenRow] = []
        try forEach { rows.append($0) }
        return rows
    }

    /// The token with this digest, or nil.
    public func row(digest: [UInt8]) throws(StorageError) -> AuthTokenRow? {
        defer { select.reset() }
        select.bind(1, copying: digest)
        guard try select.step() else { return nil }
        return AuthTokenRow(
            digest: digest, user: Array(select.bytes(0)),
            index: UInt64(bitPattern: select.integer(1)))
    }

    /// Adds a token.
    public func add(_ row: AuthTokenRow) throws(StorageError) {
        insert.bind(1, copying: row.digest)
        insert.bind(2, copying: row.user)
        insert.bind(3, Int64(bitPattern: row.index))
        try insert.run()
    }

    /// Removes a token, if it exists.
    public func remove(digest: [UInt8]) throws(StorageError) {
        delete.bind(1, copying: digest)
        try delete.run()
    }

    /// Removes all tokens.
    public func removeAll() throws(StorageError) {
        try deleteAll.run()
    }
}

extension Statement {
    fileprivate func bind(_ index: Int32, copying bytes: [UInt8]) {
        bytes.withUnsafeBytes { bind(index, copying: $0) }
    }
}
