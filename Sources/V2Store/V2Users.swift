// V2Users.swift: API v2 authorization, and reads of users and roles.
// Belongs here: access rules. Never here: changes (V2Tree+Accounts.swift), passwords (Services/V2), v3's users.
// Source: etcd 3.5 with --enable-v2. Nothing is cached: each request reads its user and roles from the database.

internal import Etcd
internal import Formatting
internal import Storage

/// The permission that a request requires.
package enum V2AccessRequirement: Hashable, Sendable {
    case root
    /// Access to keys below /v2/keys.
    ///
    /// - path: includes any trailing slash, because permissions distinguish `/a` from `/a/`.
    case keys(path: [UInt8], isWriting: Bool, isRecursive: Bool)

    package init(of command: V2Command) {
        guard command.account == nil else {
            self = .root
            return
        }
        self.init(
            V2Path(command.root, text: command.path.array), endsWithSlash: command.endsWithSlash,
            isWriting: true, isRecursive: command.isRecursive)
    }

    package init(_ path: V2Path, endsWithSlash: Bool, isWriting: Bool, isRecursive: Bool) {
        self = .keys(
            path: endsWithSlash ? path.text + [UInt8(ascii: "/")] : path.text, isWriting: isWriting,
            isRecursive: isRecursive)
    }
}

extension V2Reader {
    package func isV2AuthEnabled() throws(V2Failure) -> Bool {
        // Runs on every request, so it reads a single row and builds no path.
        try wrappingStorageErrors { () throws(StorageError) in
            guard try tables.exist() else { return false }
            let location = Self.authFlagLocation
            return try tables.node(in: location.parent, named: location.name)?.value
                == Self.enabledValue
        }
    }

    /// The location of the v2 key that stores whether auth is enabled; its value is `enabledValue` if so.
    static let authFlagLocation = (
        parent: V2Path.Root.auth.rawValue, name: V2Account.authEnabled.path.names[0]
    )
    static let enabledValue = Array("true".utf8)

    /// Throws if auth is enabled and the client lacks the required permission.
    ///
    /// - Parameter login: nil for an anonymous client.
    package func check(_ requirement: V2AccessRequirement, _ login: V2Login?) throws(V2Failure) {
        guard try !allows(requirement, login) else { return }
        throw requirement == .root ? .account(.credentials) : .refused(.credentials)
    }

    private func allows(_ requirement: V2AccessRequirement, _ login: V2Login?) throws(V2Failure)
        -> Bool
    {
        guard try isV2AuthEnabled() else { return true }
        guard let login else {
            guard case .keys(let path, let isWriting, _) = requirement,
                let guest = try role(V2Role.guest)
            else { return false }
            // As in etcd, a guest's recursive request is checked like a non-recursive one.
            return guest.allows(path, isWriting: isWriting, isRecursive: false)
        }
        // The user may have been deleted, or the password changed, since authentication.
        guard let user = try user(String(decoding: login.name.array, as: UTF8.self)),
            login.hash.isEmpty || login.hash.array.elementsEqual(user.password.utf8)
        else { return false }
        for name in user.roles ?? [] {
            if name == V2User.root { return true }
            guard case .keys(let path, let isWriting, let isRecursive) = requirement else {
                continue
            }
            if let role = try role(name),
                role.allows(path, isWriting: isWriting, isRecursive: isRecursive)
            {
                return true
            }
        }
        return false
    }

    package func passwordHash(of name: [UInt8]) throws(V2Failure) -> [UInt8]? {
        try user(String(decoding: name, as: UTF8.self)).map { Array($0.password.utf8) }
    }

    // MARK: rows

    private func text(of account: V2Account) throws(V2Failure) -> [UInt8]? {
        do throws(V2Failure) {
            return try node(at: account.path).value
        } catch .refused(let error) where error.code == .keyNotFound {
            return nil
        }
    }

    /// Returns a user; nil if it is missing or its JSON is invalid.
    func user(_ name: String) throws(V2Failure) -> V2User? {
        guard let text = try text(of: .user(name)) else { return nil }
        do throws(JSONError) {
            var user = try V2User(json: text)
            if name == V2User.root, user.roles?.contains(V2User.root) != true {
                user.roles = (user.roles ?? []) + [V2User.root]
            }
            return user
        } catch {
            return nil
        }
    }

    /// Returns a role; nil if it is missing or its JSON is invalid.
    func role(_ name: String) throws(V2Failure) -> V2Role? {
        if name == V2User.root { return V2Role(name: name, .everything) }
        guard let text = try text(of: .role(name)) else { return nil }
        do throws(JSONError) {
            return try V2Role(json: text)
        } catch {
            return nil
        }
    }

    private func names(in account: V2Account) throws(V2Failure) -> [String] {
        let directory: Int64
        do throws(V2Failure) {
            directory = try node(at: account.path).directory
        } catch .refused(let error) where error.code == .keyNotFound {
            return []
        }
        return try wrappingStorageErrors { () throws(StorageError) in try names(in: directory) }
    }

    // MARK: responses

    /// Returns the response to a GET under /v2/auth.
    package func response(about account: V2Account) throws(V2Failure) -> V2Response {
        var json: [UInt8]
        switch account {
        case .authEnabled: json = Array("{\"enabled\":\(try isV2AuthEnabled())}".utf8)
        case .roles:
            var roles: [V2Role] = [V2Role(name: V2User.root, .everything)]
            var byteCount = 0
            for name in try names(in: .roles) {
                guard let role = try role(name) else { continue }
                roles.append(role)
                byteCount += role.json.count
                try checkListSize(bytes: byteCount)
            }
            roles.sort { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }
            json = Self.object("roles", roles.map(\.json))
        case .role(let name):
            guard let role = try role(name) else { throw .account(.noRole(name)) }
            json = role.json
        case .users:
            var users: [[UInt8]] = []
            var roles = RoleJSONCache()
            var byteCount = 0
            for name in try names(in: .users) {
                guard let user = try user(name) else { continue }
                users.append(try shown(user, needsRoles: false, &roles))
                byteCount += users[users.count - 1].count
                try checkListSize(bytes: byteCount)
            }
            json = users.isEmpty ? Array("{\"users\":null}".utf8) : Self.object("users", users)
        case .user(let name):
            guard let user = try user(name) else { throw .account(.noUser(name)) }
            var roles = RoleJSONCache()
            json = try shown(user, needsRoles: true, &roles)
        }
        json.append(UInt8(ascii: "\n"))
        var response = try indexResponse()
        response.body = Bytes(json)
        return response
    }

    fileprivate func checkListSize(bytes: Int) throws(V2Failure) {
        guard bytes > listBytesMax else { return }
        throw .account(
            V2AccountRefusal(
                status: 500, text: "the list is too large: read users and roles one by one"))
    }

    /// Returns a user's JSON with its roles expanded; a missing role is an error only if `needsRoles` is set.
    private func shown(
        _ user: V2User, needsRoles: Bool, _ shown: inout RoleJSONCache
    ) throws(V2Failure) -> [UInt8] {
        var roles: [[UInt8]] = []
        for name in user.roles ?? [] {
            let role = try shown.json(of: name, self)
            if !role.isEmpty {
                roles.append(role)
            } else if needsRoles {
                throw .account(.noRole(name))
            }
        }
        return Self.object(user: user.name, "roles", roles)
    }

    /// Returns an object with the user's name, if given, and a list of encoded values, if there are any.
    private static func object(user: String? = nil, _ name: String, _ list: [[UInt8]]) -> [UInt8] {
        var json = V2JSON.object()
        if let user { json.text("user", user) }
        if !list.isEmpty { json.array(name, of: list) { $0.splice($1) } }
        json.endObject()
        return json.bytes
    }
}

/// Caches the JSON of each role while one response is built, because many users may share a role.
private struct RoleJSONCache {
    /// Role JSON by name; empty if the role is missing or invalid.
    private var found: [[UInt8]: [UInt8]] = [:]
    private var byteCount = 0

    /// Returns a role's JSON, counting every use toward the response size limit.
    mutating func json(of name: String, _ reader: V2Reader) throws(V2Failure) -> [UInt8] {
        let key = Array(name.utf8)
        let json = if let known = found[key] { known } else { try reader.role(name)?.json ?? [] }
        found[key] = json
        byteCount += json.count
        try reader.checkListSize(bytes: byteCount)
        return json
    }
}

extension V2AccountRefusal {
    static func noUser(_ name: String) -> Self {
        Self(status: 404, text: "auth: User \(name) does not exist.")
    }

    static func noRole(_ name: String) -> Self {
        Self(status: 404, text: "auth: Role \(name) does not exist.")
    }
}

extension V2Role {
    /// Whether one of the role's patterns covers the path and, for a recursive request, everything below it.
    fileprivate func allows(_ path: [UInt8], isWriting: Bool, isRecursive: Bool) -> Bool {
        let patterns = (isWriting ? permissions.write : permissions.read) ?? []
        return patterns.contains { pattern in
            if pattern.utf8.last == UInt8(ascii: "*") {
                return path.starts(with: pattern.utf8.dropLast())
            }
            return !isRecursive && path.elementsEqual(pattern.utf8)
        }
    }
}
