// Executor+Auth.swift: executes changes of users, roles, permissions and logins.
// Belongs here: each change's checks and writes. Never here: authorization (Executor+Access.swift), password hashing.
// Source: Rules.md A1-A3, A10-A12, A14. Nothing is written before the last check.

internal import Etcd
internal import Raft
internal import Storage
internal import V2Store

extension Executor {
    func change(_ command: AuthCommand) throws(RequestFailure) -> [UInt8] {
        switch command {
        case .enable: try enableAuth()
        case .disable: try disableAuth()
        case .addUser(let request): try addUser(request)
        case .deleteUser(let request): try deleteUser(request.name.utf8Bytes)
        case .changePassword(let request): try changePassword(request)
        case .grantRole(let request):
            try grantRole(request.role.utf8Bytes, to: request.user.utf8Bytes)
        case .revokeRole(let request):
            try revokeRole(request.role.utf8Bytes, from: request.user.utf8Bytes)
        case .addRole(let request): try addRole(request.name.utf8Bytes)
        case .deleteRole(let request): try deleteRole(request.name.utf8Bytes)
        case .grantPermission(let request): try grantPermission(request)
        case .revokePermission(let request): try revokePermission(request)
        case .login(let request): return try login(request)
        }
        var writer = ProtoWriter()
        writer.headerOnlyResponse(header(revision: keys.revision))
        return writer.take()
    }

    // MARK: enabling and disabling

    private func enableAuth() throws(RequestFailure) {
        guard !auth.isEnabled else { return }
        guard let root = auth.user(AuthState.root) else { throw .refused(.rootUserNotFound) }
        guard root.roles.contains(AuthState.root) else { throw .refused(.rootRoleNotGranted) }
        // Refuse while API v2 auth is on: any client could enable v3 auth and then, as v3's root, access every v2 key.
        guard try !storing({ () throws(StorageError) in try v2.isAuthEnabled() }) else {
            throw .refused(.v2AuthEnabled)
        }
        // As in etcd, enabling auth keeps the auth revision, although disabling increments it (A2).
        try writeAuth(raisesRevision: false) { (table) throws(StorageError) in
            try table.setEnabled(true)
        }
    }

    private func disableAuth() throws(RequestFailure) {
        guard auth.isEnabled else { return }
        try storing { () throws(StorageError) in try logins.removeAll() }
        try writeAuth { (table) throws(StorageError) in try table.setEnabled(false) }
    }

    // MARK: users

    private func addUser(_ request: AuthUserAddRequest) throws(RequestFailure) {
        let name = request.name.utf8Bytes
        guard !name.isEmpty else { throw .refused(.userNameEmpty) }
        guard auth.user(name) == nil else { throw .refused(.userExists) }
        guard auth.users.count < AuthLimits.usersMax else { throw .refused(.tooManyRequests) }
        let hasNoPassword = request.options.noPassword
        let row = AuthUserRow(
            name: name, hash: hasNoPassword ? [] : request.hashedPassword.utf8Bytes,
            hasNoPassword: hasNoPassword)
        try checkAuthMemory(AuthState.rowBytes + name.count + row.hash.count)
        try writeAuth { (table) throws(StorageError) in try table.setUser(row) }
    }

    private func deleteUser(_ name: [UInt8]) throws(RequestFailure) {
        if auth.isEnabled, name == AuthState.root { throw .refused(.invalidAuthManagement) }
        _ = try user(name)
        try storing { () throws(StorageError) in try logins.removeAll(of: name) }
        try writeAuth { (table) throws(StorageError) in try table.removeUser(name) }
    }

    private func changePassword(
        _ request: AuthUserChangePasswordRequest
    ) throws(RequestFailure) {
        var row = try user(request.name.utf8Bytes)
        let oldBytes = row.hash.count
        if !row.hasNoPassword { row.hash = request.hashedPassword.utf8Bytes }
        try checkAuthMemory(row.hash.count - oldBytes)
        try storing { () throws(StorageError) in try logins.removeAll(of: row.name) }
        try writeAuth { (table) throws(StorageError) in try table.setUser(row) }
    }

    private func grantRole(_ role: [UInt8], to name: [UInt8]) throws(RequestFailure) {
        let row = try user(name)
        // The role "root" can be granted even if it does not exist (A1).
        if role != AuthState.root { _ = try self.role(role) }
        guard !row.roles.contains(role) else { return }
        guard row.roles.count < AuthLimits.rolesPerUserMax else {
            throw .refused(.tooManyRequests)
        }
        try checkAuthMemory(AuthState.rowBytes + role.count)
        try writeAuth { (table) throws(StorageError) in try table.grant(role, to: name) }
    }

    private func revokeRole(_ role: [UInt8], from name: [UInt8]) throws(RequestFailure) {
        if auth.isEnabled, name == AuthState.root, role == AuthState.root {
            throw .refused(.invalidAuthManagement)
        }
        guard try user(name).roles.contains(role) else { throw .refused(.roleNotGranted) }
        try writeAuth { (table) throws(StorageError) in try table.revoke(role, from: name) }
    }

    // MARK: roles

    private func addRole(_ name: [UInt8]) throws(RequestFailure) {
        guard !name.isEmpty else { throw .refused(.roleNameEmpty) }
        guard auth.role(name) == nil else { throw .refused(.roleExists) }
        guard auth.roles.count < AuthLimits.rolesMax else { throw .refused(.tooManyRequests) }
        try checkAuthMemory(AuthState.rowBytes + name.count)
        try writeAuth { (table) throws(StorageError) in try table.addRole(name) }
    }

    private func deleteRole(_ name: [UInt8]) throws(RequestFailure) {
        if auth.isEnabled, name == AuthState.root { throw .refused(.invalidAuthManagement) }
        _ = try role(name)
        try writeAuth { (table) throws(StorageError) in try table.removeRole(name) }
    }

    private func grantPermission(
        _ request: AuthRoleGrantPermissionRequest
    ) throws(RequestFailure) {
        guard let given = request.permission else { throw .refused(.permissionNotGiven) }
        guard given.canContainKeys else { throw .refused(.invalidAuthManagement) }
        let row = try role(request.role.utf8Bytes)
        guard let kind = AuthPermissionRow.Kind(rawValue: Int64(given.kind)) else {
            throw .refused(.invalidAuthManagement)
        }
        let permission = AuthPermissionRow(
            key: given.key.array, rangeEnd: given.rangeEnd.array, kind: kind)
        let isNew = !row.permissions.contains {
            $0.key == permission.key && $0.rangeEnd == permission.rangeEnd
        }
        guard !isNew || row.permissions.count < AuthLimits.permissionsPerRoleMax else {
            throw .refused(.tooManyRequests)
        }
        if isNew { try checkAuthMemory(permission.byteCount) }
        try writeAuth { (table) throws(StorageError) in
            try table.setPermission(permission, of: row.name)
        }
    }

    private func revokePermission(
        _ request: AuthRoleRevokePermissionRequest
    ) throws(RequestFailure) {
        let row = try role(request.role.utf8Bytes)
        let key = request.key.array
        let rangeEnd = request.rangeEnd.array
        guard row.permissions.contains(where: { $0.key == key && $0.rangeEnd == rangeEnd }) else {
            throw .refused(.permissionNotGranted)
        }
        try writeAuth { (table) throws(StorageError) in
            try table.removePermission(key: key, rangeEnd: rangeEnd, of: row.name)
        }
    }

    // MARK: logins

    /// Records a login whose password the receiving member has already verified.
    private func login(_ request: LoginRequest) throws(RequestFailure) -> [UInt8] {
        guard auth.isEnabled else { throw .refused(.authNotEnabled) }
        let name = request.name.utf8Bytes
        guard let row = auth.user(name), !row.hasNoPassword, row.hash == request.hash.array,
            request.digest.count == AuthLimits.digestBytes
        else { throw .refused(.authenticationFailed) }
        let login = AuthTokenRow(
            digest: request.digest.array, user: name, index: batch.logIndex.rawValue)
        try storing { () throws(StorageError) in
            try logins.add(login, now: now, countMax: batch.budget.loginsMax)
        }
        var writer = ProtoWriter()
        writer.authenticateResponse(
            header(revision: keys.revision), token: "\(batch.logIndex.rawValue)")
        return writer.take()
    }

    /// Removes expired logins.
    func endLogins(_ digests: [[UInt8]]) throws(RequestFailure) {
        try storing { () throws(StorageError) in try logins.remove(digests) }
    }

    // MARK: reading and writing

    /// Refuses a change that would grow the auth tables beyond the budget of the member with the least memory.
    private func checkAuthMemory(_ addedBytes: Int) throws(RequestFailure) {
        guard addedBytes > 0, auth.byteCount + addedBytes > batch.budget.authBytes else { return }
        throw .refused(.tooManyRequests)
    }

    private func user(_ name: [UInt8]) throws(RequestFailure) -> AuthUserRow {
        guard let row = auth.user(name) else { throw .refused(.userNotFound) }
        return row
    }

    private func role(_ name: [UInt8]) throws(RequestFailure) -> AuthRoleRow {
        guard let row = auth.role(name) else { throw .refused(.roleNotFound) }
        return row
    }

    private func writeAuth(
        raisesRevision: Bool = true, _ body: (AuthTable) throws(StorageError) -> Void
    ) throws(RequestFailure) {
        try storing { () throws(StorageError) in
            try authRegistry.write(raisesRevision: raisesRevision, body)
        }
    }
}

extension WirePermission {
    /// Whether the permission's range can contain any key (A11).
    package var canContainKeys: Bool {
        guard !key.isEmpty else { return false }
        guard case .before(let end) = KeyBounds(key: key, rangeEnd: rangeEnd).end else {
            return true
        }
        return key < end
    }
}

extension String {
    /// The name's bytes, for comparing as etcd does; Swift's `==` would equate canonically equivalent Unicode strings.
    package var utf8Bytes: [UInt8] { Array(utf8) }
}
