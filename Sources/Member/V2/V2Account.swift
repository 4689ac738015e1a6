// V2Account.swift: users and roles of API v2 as clients send them, and as the tree keeps them.
// Belongs here: their JSON, what a change makes of them. Never here: who may do what (V2Users.swift), storing.
// Source: etcd 3.5, whose own tree has the same texts: what comes from there can be taken as it is.

package import Etcd

/// What a request under /v2/auth is about.
package enum V2Account: Hashable, Sendable {
    case users
    case user(String)
    case roles
    case role(String)
    /// Whether requests are checked.
    case authEnabled

    /// Reads where the tree has it; nil for a place where it has nothing.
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

    /// Where the tree has it.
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

/// Why a request under /v2/auth is refused, as HTTP says it.
package struct V2AccountRefusal: Error, Hashable, Sendable {
    package let status: Int
    package let text: String

    package init(_ status: Int, _ text: String) {
        (self.status, self.text) = (status, text)
    }

    /// Whoever asks may not.
    package static let credentials = V2AccountRefusal(401, "Insufficient credentials")
    /// The directory has as many entries as `V2Command.entriesMax` allows.
    package static let directoryFull = V2AccountRefusal(403, "the directory is full")
}

/// A user of API v2, or what is to become of one.
package struct V2User: Equatable {
    /// The role that may do everything, and the user who always has it.
    static let root = "root"

    package var name = ""
    /// The password of a client's request, else its hash.
    package var password = ""
    // Go tells a list that is missing from an empty one, and clients see which it is.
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

    /// Whether it changes the roles of a user who has to be there.
    package var isUpdate: Bool { grant?.isEmpty == false || revoke?.isEmpty == false }

    package var json: [UInt8] {
        var json = V2JSON()
        json.append("{\"user\":")
        json.append(text: Array(name.utf8))
        if !password.isEmpty {
            json.append(",\"password\":")
            json.append(text: Array(password.utf8))
        }
        json.append(",\"roles\":")
        json.append(texts: roles)
        for (name, list) in [("grant", grant), ("revoke", revoke)] where list?.isEmpty == false {
            json.append(",\"\(name)\":")
            json.append(texts: list)
        }
        json.append("}")
        return json.bytes
    }

    /// The user after a change.
    func changed(by change: V2User) throws(V2AccountRefusal) -> V2User {
        var user = self
        (user.grant, user.revoke) = (nil, nil)
        if !change.password.isEmpty { user.password = change.password }
        var left = V2Texts(roles)
        for role in change.grant ?? [] {
            guard left.insert(role) else {
                throw V2AccountRefusal(
                    409, "auth: Granting duplicate role \(role) for user \(name)")
            }
        }
        for role in change.revoke ?? [] {
            guard left.remove(role) else {
                throw V2AccountRefusal(
                    409, "auth: Revoking ungranted role \(role) for user \(name)")
            }
        }
        user.roles = left.list
        return user
    }
}

/// The keys that a role is about; a pattern is a whole path, or the beginning of many with `*` at its end.
package struct V2Permissions: Equatable {
    var read: [String]?
    var write: [String]?

    package var isEmpty: Bool { (read ?? []).isEmpty && (write ?? []).isEmpty }

    static let everything = V2Permissions(read: ["/*"], write: ["/*"])

    private init(read: [String]?, write: [String]?) {
        (self.read, self.write) = (read, write)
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

    fileprivate func append(to json: inout V2JSON) {
        json.append("{\"kv\":{\"read\":")
        json.append(texts: read)
        json.append(",\"write\":")
        json.append(texts: write)
        json.append("}}")
    }

    fileprivate func granting(
        _ more: V2Permissions
    ) throws(V2AccountRefusal) -> V2Permissions {
        func joined(
            _ own: [String]?, _ others: [String]?, _ kind: String
        ) throws(V2AccountRefusal) -> [String] {
            var all = V2Texts(own)
            for pattern in others ?? [] where !all.insert(pattern) {
                throw V2AccountRefusal(
                    409, "auth: Granting duplicate \(kind) permission \(pattern)")
            }
            return all.list
        }
        return V2Permissions(
            read: try joined(read, more.read, "read"),
            write: try joined(write, more.write, "write"))
    }

    fileprivate func revoking(_ fewer: V2Permissions) -> V2Permissions {
        func left(_ own: [String]?, _ others: [String]?) -> [String] {
            var all = V2Texts(own)
            for pattern in others ?? [] { _ = all.remove(pattern) }
            return all.list
        }
        return V2Permissions(
            read: left(read, fewer.read), write: left(write, fewer.write))
    }
}

/// A role of API v2, or what is to become of one.
package struct V2Role: Equatable {
    /// What whoever proves to be nobody has.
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
        (self.name, self.permissions) = (name, permissions)
    }

    /// Whether it changes the permissions of a role that has to be there.
    package var isUpdate: Bool { grant?.isEmpty == false || revoke?.isEmpty == false }

    package var json: [UInt8] {
        var json = V2JSON()
        json.append("{\"role\":")
        json.append(text: Array(name.utf8))
        json.append(",\"permissions\":")
        permissions.append(to: &json)
        if let grant {
            json.append(",\"grant\":")
            grant.append(to: &json)
        }
        if let revoke {
            json.append(",\"revoke\":")
            revoke.append(to: &json)
        }
        json.append("}")
        return json.bytes
    }

    /// The role after a change.
    func changed(by change: V2Role) throws(V2AccountRefusal) -> V2Role {
        var role = V2Role(name: name, permissions)
        if let grant = change.grant { role.permissions = try role.permissions.granting(grant) }
        if let revoke = change.revoke { role.permissions = role.permissions.revoking(revoke) }
        return role
    }
}

/// A set of texts that are the same only if their bytes are.
private struct V2Texts {
    private var texts: Set<[UInt8]>

    init(_ list: [String]?) {
        texts = Set((list ?? []).map { Array($0.utf8) })
    }

    /// Whether it was not there before.
    mutating func insert(_ text: String) -> Bool { texts.insert(Array(text.utf8)).inserted }

    /// Whether it was there.
    mutating func remove(_ text: String) -> Bool { texts.remove(Array(text.utf8)) != nil }

    /// All of them, in the order of their bytes.
    var list: [String] {
        texts.sorted { $0.lexicographicallyPrecedes($1) }.map {
            String(decoding: $0, as: UTF8.self)
        }
    }
}

extension V2JSON {
    /// Appends a list of texts; nil is null.
    fileprivate mutating func append(texts: [String]?) {
        guard let texts else { return append("null") }
        append("[")
        for (index, text) in texts.enumerated() {
            if index > 0 { append(",") }
            append(text: Array(text.utf8))
        }
        append("]")
    }
}
