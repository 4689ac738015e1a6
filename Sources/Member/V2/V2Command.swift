// V2Command.swift: what a client of API v2 asks of the leader, and what it answers, as bytes between members.
// Belongs here: fields and their numbers. Never here: what is done (V2Tree.swift), forms and headers (Server/HTTP).
// Numbers are never used again for another field. Of a command 1 stays free: there older releases look for a lease.

package import Etcd

/// A change of the tree.
package struct V2Command: WireMessage, Hashable {
    package enum Action: UInt64, Sendable {
        /// Stores a key, or makes a directory; with conditions, only where they hold.
        case put = 1
        /// Makes a key below the path, under a name that sorts behind all before.
        case post
        case delete
        /// Removes what has outlived its time, and writes down the time.
        case expire
    }

    package var action = Action.put
    package var root = V2Path.Root.keys
    package var path = Bytes()
    package var value = Bytes()
    package var isDirectory = false
    package var isRecursive = false
    /// Empty for any.
    package var previousValue = Bytes()
    /// 0 for any.
    package var previousIndex: UInt64 = 0
    /// Whether the key has to be there, or must not be; nil if either will do.
    package var previousExists: Bool?
    /// Seconds to live; nil for ever.
    package var timeToLive: UInt64?
    /// Whether only the time to live changes, without a word to watches.
    package var isRefresh = false
    /// Whether the answer leaves the nodes out.
    package var omitsNodes = false
    /// The time since 1970 where it was asked, in nanoseconds: clients see when keys end by it.
    package var time: Int64 = 0
    /// What of users and roles is changed, by the JSON in `value`; nil for a change of keys.
    ///
    /// `path` is empty then: an older release refuses to change the root of a tree.
    package private(set) var account: V2Account?
    /// Who asks, among the users of API v2; nil for whoever has not said to be anybody.
    package var login: V2Login?
    /// Whether the path was asked for with a slash at its end, which permissions tell apart.
    package var endsWithSlash = false
    /// Whether its client has shown the token of a discovery service; what that is good for is in V2Token.swift.
    package var hasDiscoveryToken = false
    /// How many entries, hidden ones included, the parent directory may have afterwards; 0 for any number.
    ///
    /// The leader checks this when it executes the command, so the limit holds under concurrent requests.
    package var entriesMax: UInt64 = 0

    package static var empty: Self { Self() }

    private init() {}

    /// What it does to the tree, by etcd's names.
    package enum Operation: String, Sendable, CaseIterable {
        case set, create, update, compareAndSwap, delete, compareAndDelete, expire
    }

    /// What its fields mean together.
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

    package init(_ action: Action, _ path: V2Path) {
        self.action = action
        root = path.root
        self.path = Bytes(path.text)
    }

    /// A change of a user or a role, or of whether requests are checked.
    package init(_ action: Action, _ account: V2Account) {
        self.action = action
        root = .auth
        self.account = account
    }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 15: account = V2Account(V2Path(.auth, try reader.bytes(field).array))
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

/// Who somebody has proven to be among the users of API v2.
package struct V2Login: WireMessage, Hashable {
    package var name = Bytes()
    /// That of the password that was right; empty if a certificate said the name.
    package var hash = Bytes()

    package static var empty: Self { Self() }

    private init() {}

    package init(name: [UInt8], hash: [UInt8]) {
        (self.name, self.hash) = (Bytes(name), Bytes(hash))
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

/// What became of a command.
package struct V2Response: WireMessage, Hashable {
    /// The tree's index afterwards.
    package var index: Int64 = 0
    /// The event, or what caused the error.
    package var body = Bytes()
    /// Whether there was nothing of that name before.
    package var isCreated = false
    /// 0 for none.
    private var errorCode: UInt64 = 0
    /// The status of a refusal that is no error of the tree; 0 for none.
    private var refusalStatus: UInt64 = 0

    package static var empty: Self { Self() }

    private init() {}

    init(index: Int64, body: [UInt8], isCreated: Bool) {
        (self.index, self.body, self.isCreated) = (index, Bytes(body), isCreated)
    }

    package init(_ error: V2Error) {
        (index, body, errorCode) = (error.index, Bytes(error.cause), error.code.rawValue)
    }

    package init(_ refusal: V2AccountRefusal) {
        (refusalStatus, body) = (UInt64(refusal.status), Bytes(Array(refusal.text.utf8)))
    }

    /// Why users or roles forbid it; nil if they don't.
    package var refusal: V2AccountRefusal? {
        guard let status = Int(exactly: refusalStatus), status != 0 else { return nil }
        return V2AccountRefusal(status, String(decoding: body.array, as: UTF8.self))
    }

    /// Why the tree refused it; nil if it did not.
    package var error: V2Error? {
        guard errorCode != 0 else { return nil }
        // That of a newer release, which this one has no text for.
        let code = V2Error.Code(rawValue: errorCode) ?? .raftInternal
        return V2Error(code, body.array, at: index)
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
    /// What its texts take as JSON, in its response and its event: up to six times their own size.
    package var escapedByteCount: Int {
        let count = path.count + value.count + previousValue.count
        guard count > 1 << 10 else { return count }
        return [path, value, previousValue].reduce(0) { $0 + V2JSON.escapedCount($1.array) }
    }
}
