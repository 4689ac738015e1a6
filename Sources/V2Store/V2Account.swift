// V2Account.swift: API v2 users and roles, as sent by clients and as stored in the tree.
// Belongs here: their JSON, applying updates. Never here: authorization (V2Users.swift), storage.
// Source: etcd 3.5, which stores the same JSON in its tree, so its data can be imported unchanged.

package import Etcd
internal import Formatting

/// The resource that a request under /v2/auth addresses.
package enum V2Account: Hashable, Sendable {
    case users
    case user(String)
    case roles
    case role(String)
    /// The flag that enables v2 auth.
    case authEnabled

    /// Parses a path in the tree that stores users and roles; nil if the path names no resource.
    package init?(_ path: V2Path) {
        let names = path.names.map { String(decoding: $0, as: UTF8.self) }
        switch (names.first, names.count) {
        case ("users", 1): self = .users
        case ("users", 2): self = .user(names[1])
        case ("roles", 1): self = .roles
        case ("roles", 2): self = .role(names[1])
        case ("enabled", 1): self = .authEnabled
        default: return nil
        }
    }

    var path: V2Path {
        let names =
            switch self {
            case .users: ["users"]
            case .user(let name): ["users", name]
            case .roles: ["roles"]
            case .role(let name): ["roles", name]
            case .authEnabled: ["enabled"]
            }
        return V2Path(.auth, names: names.map { Array($0.utf8) })
    }
}

/// The HTTP status and message that reject a request under /v2/auth.
package struct V2AccountRefusal: Error, Hashable, Sendable {
    package let status: Int
    package let text: String

    package init(status: Int, text: String) {
        self.status = status
        self.text = text
    }

    package static let credentials = V2AccountRefusal(status: 401, text: "Insufficient credentials")
    /// The directory has as many entries as `V2Command.entriesMax` allows.
    package static let directoryFull = V2AccountRefusal(status: 403, text: "the directory is full")
}

/// An API v2 user, or an update to a user.
package struct V2User: Equatable {
    /// The name of the superuser role, and of the user that always has that role.
    static let root = "root"

    package var name = ""
    /// Plaintext in a client's request; otherwise the password's hash.
    package var password = ""
    // The lists are optional because etcd encodes a missing list as `null` and an empty one as `[]`.
    package var roles: [String]?
    package var grant: [String]?
    package var revoke: [String]?

    package init(json: [UInt8]) throws(JSONError) {
        var reader = JSONReader(json)
        try reader.forEachMember { (name, reader) throws(JSONError) in
            switch name.lowercased() {
            case "user": self.name = try reader.textOrNull() ?? self.name
            case "password": password = try reader.textOrNull() ?? password
            case "roles": roles = try reader.textsOrNull()
            case "grant": grant = try reader.textsOrNull()
            case "revoke": revoke = try reader.textsOrNull()
            default: try reader.skipValue()
            }
        }
    }

    /// Whether this grants or revokes roles, which requires the user to exist.
    package var isUpdate: Bool { grant?.isEmpty == false || revoke?.isEmpty == false }

    package var json: [UInt8] {
        var json = V2JSON.object()
        json.text("user", name)
        if !password.isEmpty { json.text("password", password) }
        json.texts("roles", roles)
        if grant?.isEmpty == false { json.texts("grant", grant) }
        if revoke?.isEmpty == false { json.texts("revoke", revoke) }
        json.endObject()
        return json.bytes
    }

    func changed(by change: V2User) throws(V2AccountRefusal) -> V2User {
        var user = self
        user.grant = nil
        user.revoke = nil
        if !change.password.isEmpty { user.password = change.password }
        var left = V2StringSet(roles)
        for role in change.grant ?? [] {
            guard left.insert(role) else {
                throw V2AccountRefusal(
                    status: 409, text: "auth: Granting duplicate role \(role) for user \(name)")
            }
        }
        for role in change.revoke ?? [] {
            guard left.remove(role) else {
                throw V2AccountRefusal(
                    status: 409, text: "auth: Revoking ungranted role \(role) for user \(name)")
            }
        }
        user.roles = left.list
        return user
    }
}

/// The key patterns that a role may read and write; each is a full path, or a prefix followed by `*`.
package struct V2Permissions: Equatable {
    var read: [String]?
    var write: [String]?

    package var isEmpty: Bool { (read ?? []).isEmpty && (write ?? []).isEmpty }

    static let everything = V2Permissions(read: ["/*"], write: ["/*"])

    private init(read: [String]?, write: [String]?) {
        self.read = read
        self.write = write
    }

    fileprivate init() {}

    fileprivate init(_ reader: inout JSONReader) throws(JSONError) {
        try reader.forEachMember { (name, reader) throws(JSONError) in
            guard name.lowercased() == "kv", !reader.take(word: "null") else {
                return try reader.skipValue()
            }
            try reader.forEachMember { (name, reader) throws(JSONError) in
                switch name.lowercased() {
                case "read": read = try reader.textsOrNull()
                case "write": write = try reader.textsOrNull()
                default: try reader.skipValue()
                }
            }
        }
    }

    fileprivate func append(as name: String, to json: inout JSONWriter) {
        json.beginObject(name)
        json.beginObject("kv")
        json.texts("read", read)
        json.texts("write", write)
        json.endObject()
        json.endObject()
    }

    fileprivate func granting(
        _ more: V2Permissions
    ) throws(V2AccountRefusal) -> V2Permissions {
        func joined(
            _ own: [String]?, _ others: [String]?, _ kind: String
        ) throws(V2AccountRefusal) -> [String] {
            var all = V2StringSet(own)
            for pattern in others ?? [] where !all.insert(pattern) {
                throw V2AccountRefusal(
                    status: 409, text: "auth: Granting duplicate \(kind) permission \(pattern)")
            }
            return all.list
        }
        return V2Permissions(
            read: try joined(read, more.read, "read"),
            write: try joined(write, more.write, "write"))
    }

    fileprivate func revoking(_ fewer: V2Permissions) -> V2Permissions {
        func left(_ own: [String]?, _ others: [String]?) -> [String] {
            var all = V2StringSet(own)
            for pattern in others ?? [] { _ = all.remove(pattern) }
            return all.list
        }
        return V2Permissions(
            read: left(read, fewer.read), write: left(write, fewer.write))
    }
}

/// An API v2 role, or an update to a role.
package struct V2Role: Equatable {
    /// The role of unauthenticated clients.
    static let guest = "guest"

    package var name = ""
    package var permissions = V2Permissions()
    package var grant: V2Permissions?
    package var revoke: V2Permissions?

    package init(json: [UInt8]) throws(JSONError) {
        var reader = JSONReader(json)
        try reader.forEachMember { (name, reader) throws(JSONError) in
            let isNull = reader.take(word: "null")
            switch name.lowercased() {
            case "grant": grant = isNull ? nil : try V2Permissions(&reader)
            case "revoke": revoke = isNull ? nil : try V2Permissions(&reader)
            case _ where isNull: break
            case "role": self.name = try reader.text()
            case "permissions": permissions = try V2Permissions(&reader)
            default: try reader.skipValue()
            }
        }
    }

    init(name: String, _ permissions: V2Permissions) {
        self.name = name
        self.permissions = permissions
    }

    /// Whether this grants or revokes permissions, which requires the role to exist.
    package var isUpdate: Bool { grant?.isEmpty == false || revoke?.isEmpty == false }

    package var json: [UInt8] {
        var json = V2JSON.object()
        json.text("role", name)
        permissions.append(as: "permissions", to: &json)
        grant?.append(as: "grant", to: &json)
        revoke?.append(as: "revoke", to: &json)
        json.endObject()
        return json.bytes
    }

    func changed(by change: V2Role) throws(V2AccountRefusal) -> V2Role {
        var role = V2Role(name: name, permissions)
        if let grant = change.grant { role.permissions = try role.permissions.granting(grant) }
        if let revoke = change.revoke { role.permissions = role.permissions.revoking(revoke) }
        return role
    }
}

/// A set of strings compared by bytes, not by Unicode equivalence.
private struct V2StringSet {
    private var texts: Set<[UInt8]>

    init(_ list: [String]?) {
        texts = Set((list ?? []).map { Array($0.utf8) })
    }

    /// Returns false if the string was already present.
    mutating func insert(_ text: String) -> Bool { texts.insert(Array(text.utf8)).inserted }

    /// Returns false if the string was absent.
    mutating func remove(_ text: String) -> Bool { texts.remove(Array(text.utf8)) != nil }

    /// The strings in byte order.
    var list: [String] {
        texts.sorted { $0.lexicographicallyPrecedes($1) }.map {
            String(decoding: $0, as: UTF8.self)
        }
    }
}

extension JSONWriter {
    /// Adds an array of strings, or `null` for nil.
    fileprivate mutating func texts(_ name: String, _ texts: [String]?) {
        key(name)
        guard let texts else { return literal("null") }
        array(of: texts) { $0.string($1) }
    }
}
