// V2Tree+Accounts.swift: changes to API v2 users and roles, executed on the leader's tip.
// Belongs here: validation and writes. Never here: form parsing (Services/V2), authorization (V2Users.swift).
// Source: etcd 3.5's responses. Nothing is written until all checks have passed.

internal import Etcd
internal import Storage

extension V2Tree {
    /// Changes a user or a role, or enables or disables auth.
    func change(
        _ account: V2Account, _ command: V2Command, now: Tick
    ) throws(V2Failure) -> V2Response {
        let isRemoval = command.action == .delete
        switch account {
        case .authEnabled: return try setAuthEnabled(!isRemoval, now: now)
        case .user(let name):
            if isRemoval { return try removeUser(name, now: now) }
            return try put(try Self.read(command, V2User.init), now: now)
        case .role(let name):
            if isRemoval { return try removeRole(name, now: now) }
            return try put(try Self.read(command, V2Role.init), now: now)
        case .users, .roles:
            throw .account(V2AccountRefusal(status: 405, text: "Method Not Allowed"))
        }
    }

    private static func read<Value>(
        _ command: V2Command, _ parse: ([UInt8]) throws(JSONError) -> Value
    ) throws(V2Failure) -> Value {
        do throws(JSONError) {
            return try parse(command.value.array)
        } catch {
            throw .account(V2AccountRefusal(status: 400, text: "Invalid JSON in request body."))
        }
    }

    // MARK: enabling auth

    private func setAuthEnabled(_ isOn: Bool, now: Tick) throws(V2Failure) -> V2Response {
        guard try reader.isV2AuthEnabled() != isOn else {
            throw .account(
                V2AccountRefusal(
                    status: 409, text: "auth: already \(isOn ? "enabled" : "disabled")"))
        }
        if isOn {
            guard try reader.user(V2User.root) != nil else {
                throw .account(
                    V2AccountRefusal(
                        status: 409, text: "auth: No root user available, please create one"))
            }
            if try reader.role(V2Role.guest) == nil {
                let guest = V2Role(name: V2Role.guest, .everything)
                _ = try write(.role(guest.name), guest.json, isNew: true, now: now)
            }
        }
        return try write(.authEnabled, Array("\(isOn)".utf8), isNew: false, now: now)
    }

    // MARK: users

    private func put(_ requested: V2User, now: Tick) throws(V2Failure) -> V2Response {
        let former = try reader.user(requested.name)
        // A request that grants and revokes nothing is a create if it names a new user or lists roles.
        guard requested.isUpdate || former != nil && (requested.roles ?? []).isEmpty else {
            return try create(requested, exists: former != nil, now: now)
        }
        guard let former else { throw .account(.noUser(requested.name)) }
        let user = try Self.changing { () throws(V2AccountRefusal) in
            try former.changed(by: requested)
        }
        guard user != former else {
            throw .account(
                V2AccountRefusal(
                    status: 400,
                    text: "auth: User not updated. Use grant/revoke/password to update the user."))
        }
        return try write(.user(user.name), user.json, isNew: false, now: now).showing(user)
    }

    private func create(
        _ requested: V2User, exists: Bool, now: Tick
    ) throws(V2Failure) -> V2Response {
        var user = requested
        user.grant = nil
        user.revoke = nil
        if user.name == V2User.root, user.roles?.contains(V2User.root) != true {
            user.roles = (user.roles ?? []) + [V2User.root]
        }
        guard !user.password.isEmpty else {
            throw .account(
                V2AccountRefusal(
                    status: 400,
                    text: "auth: Cannot create user \(user.name) with an empty password"))
        }
        guard !exists else {
            throw .account(
                V2AccountRefusal(status: 409, text: "auth: User \(user.name) already exists."))
        }
        var response = try write(.user(user.name), user.json, isNew: true, now: now).showing(user)
        response.isCreated = (requested.roles ?? []).isEmpty
        return response
    }

    private func removeUser(_ name: String, now: Tick) throws(V2Failure) -> V2Response {
        let isAuthOn = try reader.isV2AuthEnabled()
        guard name != V2User.root || !isAuthOn else {
            throw .account(
                V2AccountRefusal(
                    status: 403, text: "auth: Cannot delete root user while auth is enabled."))
        }
        guard try reader.user(name) != nil else {
            throw .account(V2AccountRefusal(status: 404, text: "auth: User \(name) does not exist"))
        }
        return try remove(.user(name), now: now)
    }

    // MARK: roles

    private func put(_ requested: V2Role, now: Tick) throws(V2Failure) -> V2Response {
        try Self.refuseRoot(requested.name)
        let former = try reader.role(requested.name)
        guard requested.isUpdate else {
            guard former == nil else {
                throw .account(
                    V2AccountRefusal(
                        status: 409, text: "auth: Role \(requested.name) already exists."))
            }
            var response = try write(.role(requested.name), requested.json, isNew: true, now: now)
            response.body = Bytes(requested.json + [UInt8(ascii: "\n")])
            response.isCreated = true
            return response
        }
        guard let former else { throw .account(.noRole(requested.name)) }
        let role = try Self.changing { () throws(V2AccountRefusal) in
            try former.changed(by: requested)
        }
        guard role != former else {
            throw .account(
                V2AccountRefusal(
                    status: 400,
                    text: "auth: Role not updated. Use grant/revoke to update the role."))
        }
        var response = try write(.role(role.name), role.json, isNew: false, now: now)
        response.body = Bytes(role.json + [UInt8(ascii: "\n")])
        return response
    }

    private func removeRole(_ name: String, now: Tick) throws(V2Failure) -> V2Response {
        try Self.refuseRoot(name)
        guard try reader.role(name) != nil else {
            throw .account(V2AccountRefusal(status: 404, text: "auth: Role \(name) doesn't exist."))
        }
        return try remove(.role(name), now: now)
    }

    private static func refuseRoot(_ name: String) throws(V2Failure) {
        guard name == V2User.root else { return }
        throw .account(
            V2AccountRefusal(status: 403, text: "auth: Cannot modify role \(name): is root role."))
    }

    private static func changing<Value>(
        _ body: () throws(V2AccountRefusal) -> Value
    ) throws(V2Failure) -> Value {
        do throws(V2AccountRefusal) {
            return try body()
        } catch {
            throw .account(error)
        }
    }

    // MARK: the tree

    /// Stores JSON in the auth tree, creating its top-level nodes on first use; the response has an empty body.
    private func write(
        _ account: V2Account, _ text: [UInt8], isNew: Bool, now: Tick
    ) throws(V2Failure) -> V2Response {
        for account in [V2Account.users, .roles, .authEnabled] {
            do throws(V2Failure) {
                _ = try reader.node(at: account.path)
            } catch .refused(let error) where error.code == .keyNotFound {
                // etcd first creates the parent of these nodes, so advance the change index by one to match it.
                if account == .users {
                    try wrappingStorageErrors { () throws(StorageError) in try skipIndex() }
                }
                var command = V2Command(.put, path: account.path)
                command.previousExists = false
                command.isDirectory = account != .authEnabled
                command.value = "false"
                _ = try execute(command, account.path, now: now)
            }
        }
        var command = V2Command(.put, path: account.path)
        command.previousExists = !isNew
        command.value = Bytes(text)
        return try execute(command, account.path, now: now).emptied
    }

    private func remove(_ account: V2Account, now: Tick) throws(V2Failure) -> V2Response {
        try execute(V2Command(.delete, path: account.path), account.path, now: now).emptied
    }
}

extension V2Response {
    fileprivate var emptied: V2Response {
        var response = self
        response.body = Bytes()
        response.isCreated = false
        return response
    }

    /// Returns this response with the user, minus its password, as the body.
    fileprivate func showing(_ user: V2User) -> V2Response {
        var response = self
        var shown = user
        shown.password = ""
        response.body = Bytes(shown.json + [UInt8(ascii: "\n")])
        return response
    }
}
