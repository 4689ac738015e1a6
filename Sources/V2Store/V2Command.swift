// V2Command.swift: API v2 write commands and their responses, as encoded between members.
// Belongs here: fields and their numbers. Never here: execution (V2Tree.swift), forms and headers (Server/HTTP).
// Field numbers are never reused. Field 1 of a command stays unused: older releases mistake the command for a lease
// revocation, and would revoke the lease whose ID is in that field.

package import Etcd

/// A request to change API v2's tree of keys and directories.
package struct V2Command: WireMessage, Hashable {
    package enum Action: UInt64, Sendable {
        /// Stores a key or creates a directory, subject to any conditions.
        case put = 1
        /// Creates a key under the path, with a generated name that sorts after all earlier generated names.
        case post
        case delete
        /// Removes expired nodes, and persists the clock by which nodes expire (V2Expiry.swift).
        case expire
    }

    package var action = Action.put
    package var root = V2Path.Root.keys
    package var path = Bytes()
    package var value = Bytes()
    package var isDirectory = false
    package var isRecursive = false
    /// The value that the key must have; empty for no condition.
    package var previousValue = Bytes()
    /// The modified index that the key must have; 0 for no condition.
    package var previousIndex: UInt64 = 0
    /// Whether the key must exist or must not exist; nil for no condition.
    package var previousExists: Bool?
    /// The TTL in seconds; nil if the node never expires.
    package var timeToLive: UInt64?
    /// Whether only the TTL changes, without notifying watchers.
    package var isRefresh = false
    package var omitsNodes = false
    /// Unix time in nanoseconds on the member that received the request; the base for expirations shown to clients.
    package var time: Int64 = 0
    /// The auth resource to change with the JSON in `value`; nil for a change of keys.
    ///
    /// If set, `path` is empty, so an older release that ignores this field rejects the command as a write to the root.
    package private(set) var account: V2Account?
    /// The authenticated v2 user; nil for an anonymous client.
    package var login: V2Login?
    /// Whether the requested path had a trailing slash, which matters for permission patterns.
    package var endsWithSlash = false
    /// Whether the client presented a discovery token; V2Token.swift defines what the token allows.
    package var hasDiscoveryToken = false
    /// How many entries, hidden ones included, the parent directory may have afterwards; 0 for any number.
    ///
    /// The leader checks this when it executes the command, so the limit holds under concurrent requests.
    package var entriesMax: UInt64 = 0

    package static var empty: Self { Self() }

    private init() {}

    /// The operation on the tree, named as in etcd.
    package enum Operation: String, Sendable, CaseIterable {
        case set, create, update, compareAndSwap, delete, compareAndDelete, expire
    }

    /// The operation that results from the action and its conditions.
    package var operation: Operation {
        let isConditional = previousIndex > 0 || !previousValue.isEmpty
        switch action {
        case .expire: return .expire
        case .post: return .create
        case .delete: return isConditional ? .compareAndDelete : .delete
        case .put:
            if previousExists == false { return .create }
            if isConditional { return .compareAndSwap }
            return previousExists == true ? .update : .set
        }
    }

    package init(_ action: Action, path: V2Path) {
        self.action = action
        root = path.root
        self.path = Bytes(path.text)
    }

    package init(_ action: Action, account: V2Account) {
        self.action = action
        root = .auth
        self.account = account
    }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 15: account = V2Account(V2Path(.auth, text: try reader.bytes(field).array))
            case 16:
                var found = V2Login.empty
                try reader.message(field, into: &found)
                login = found
            case 17: endsWithSlash = try reader.bool(field)
            case 18: hasDiscoveryToken = try reader.bool(field)
            case 19: entriesMax = try reader.uint64(field)
            case 14:
                let number = try reader.uint64(field)
                guard let known = Action(rawValue: number) else { throw .unknownKind(number) }
                action = known
            case 2:
                let number = try reader.int64(field)
                guard let known = V2Path.Root(rawValue: number) else {
                    throw .unknownKind(UInt64(bitPattern: number))
                }
                root = known
            case 3: path = try reader.bytes(field)
            case 4: value = try reader.bytes(field)
            case 5: isDirectory = try reader.bool(field)
            case 6: isRecursive = try reader.bool(field)
            case 7: previousValue = try reader.bytes(field)
            case 8: previousIndex = try reader.uint64(field)
            case 9: previousExists = try reader.uint64(field) == 2
            case 10: timeToLive = try reader.uint64(field)
            case 11: isRefresh = try reader.bool(field)
            case 12: omitsNodes = try reader.bool(field)
            case 13: time = try reader.int64(field)
            default: try reader.skip(field)
            }
        }
    }

    package func encode(into writer: inout ProtoWriter) {
        writer.uint64(14, action.rawValue)
        writer.int64(2, root.rawValue)
        writer.bytes(3, path)
        writer.bytes(4, value)
        writer.bool(5, isDirectory)
        writer.bool(6, isRecursive)
        writer.bytes(7, previousValue)
        writer.uint64(8, previousIndex)
        if let previousExists { writer.uint64(9, previousExists ? 2 : 1) }
        if let timeToLive { writer.uint64(10, timeToLive, keepsDefault: true) }
        writer.bool(11, isRefresh)
        writer.bool(12, omitsNodes)
        writer.int64(13, time)
        if let account { writer.bytes(15, Bytes(account.path.text)) }
        if let login { writer.message(16, login) }
        writer.bool(17, endsWithSlash)
        writer.bool(18, hasDiscoveryToken)
        writer.uint64(19, entriesMax)
    }
}

/// The identity of an authenticated API v2 user.
package struct V2Login: WireMessage, Hashable {
    package var name = Bytes()
    /// The stored hash that the password matched; empty if the name came from a client certificate.
    package var hash = Bytes()

    package static var empty: Self { Self() }

    private init() {}

    package init(name: [UInt8], hash: [UInt8]) {
        self.name = Bytes(name)
        self.hash = Bytes(hash)
    }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: name = try reader.bytes(field)
            case 2: hash = try reader.bytes(field)
            default: try reader.skip(field)
            }
        }
    }

    package func encode(into writer: inout ProtoWriter) {
        writer.bytes(1, name)
        writer.bytes(2, hash)
    }
}

/// The result of a `V2Command`.
package struct V2Response: WireMessage, Hashable {
    /// The tree's index (API v2's counter of changes) after the command.
    package var index: Int64 = 0
    /// The event's JSON, or the cause of the error.
    package var body = Bytes()
    /// Whether the node did not exist before.
    package var isCreated = false
    /// A `V2Error.Code`; 0 for no error.
    private var errorCode: UInt64 = 0
    /// The HTTP status of a `V2AccountRefusal`; 0 for none.
    private var refusalStatus: UInt64 = 0

    package static var empty: Self { Self() }

    private init() {}

    init(index: Int64, body: [UInt8], isCreated: Bool) {
        self.index = index
        self.body = Bytes(body)
        self.isCreated = isCreated
    }

    package init(_ error: V2Error) {
        index = error.index
        body = Bytes(error.cause)
        errorCode = error.code.rawValue
    }

    package init(_ refusal: V2AccountRefusal) {
        refusalStatus = UInt64(refusal.status)
        body = Bytes(Array(refusal.text.utf8))
    }

    /// The auth error that rejected the command, if any.
    package var refusal: V2AccountRefusal? {
        guard let status = Int(exactly: refusalStatus), status != 0 else { return nil }
        return V2AccountRefusal(status: status, text: String(decoding: body.array, as: UTF8.self))
    }

    /// The tree error that rejected the command, if any.
    package var error: V2Error? {
        guard errorCode != 0 else { return nil }
        // An unknown code comes from a newer release and is reported as an internal error.
        let code = V2Error.Code(rawValue: errorCode) ?? .raftInternal
        return V2Error(code, cause: body.array, at: index)
    }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: index = try reader.int64(field)
            case 2: body = try reader.bytes(field)
            case 3: isCreated = try reader.bool(field)
            case 4: errorCode = try reader.uint64(field)
            case 5: refusalStatus = try reader.uint64(field)
            default: try reader.skip(field)
            }
        }
    }

    package func encode(into writer: inout ProtoWriter) {
        writer.int64(1, index)
        writer.bytes(2, body)
        writer.bool(3, isCreated)
        writer.uint64(4, errorCode)
        writer.uint64(5, refusalStatus)
    }
}

extension V2Command {
    /// The size of the command's strings after JSON escaping, which can be up to six times their raw size.
    ///
    /// Strings of at most 1 KiB in total are counted without escaping.
    package var escapedByteCount: Int {
        let count = path.count + value.count + previousValue.count
        guard count > 1 << 10 else { return count }
        return [path, value, previousValue].reduce(0) { $0 + V2JSON.escapedCount($1.array) }
    }
}
