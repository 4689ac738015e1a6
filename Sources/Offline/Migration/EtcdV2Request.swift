// EtcdV2Request.swift: a request of etcd's API v2 as its log has it, in the terms of the tree.
// Belongs here: fields and their meaning. Never here: carrying it out (Member/V2), finding the log (EtcdV2Keys.swift).
// Source: etcd 3.5: etcdserver.proto, Request; the first part of a path says whose tree it is in.

internal import Etcd
internal import Member

/// A request of that API (etcdserverpb.Request), as far as it changes something.
///
/// Up to 3.5 a member logs its name in this form at each start, and a leader the cluster's version.
struct EtcdV2Request: WireDecodable, Equatable {
    /// Of which the low bytes but one are milliseconds: when the member that was asked started.
    var id: UInt64 = 0
    var method = ""
    var path = Bytes()
    var value = Bytes()
    var isDirectory = false
    var previousValue = Bytes()
    var previousIndex: UInt64 = 0
    /// Whether the key has to be there, or must not be; nil if either will do.
    var previousExists: Bool?
    /// Nanoseconds since 1970; 0 for never.
    var expiration: Int64 = 0
    var isRecursive = false
    /// Of the leader, when it had expired keys removed.
    var time: Int64 = 0
    var isRefresh = false
    private var hasPath = false

    static var empty: Self { Self() }

    /// All that etcd ever logged.
    private static let methods: Set<String> = ["POST", "PUT", "DELETE", "QGET", "SYNC"]

    /// What the data of an entry say, if they are such a request by themselves.
    static func found(in data: [UInt8]) -> EtcdV2Request? {
        do throws(WireError) {
            let request = try Self(decoding: data)
            return request.hasPath && methods.contains(request.method) ? request : nil
        } catch {
            return nil
        }
    }

    mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: id = try reader.uint64(field)
            case 2: method = try reader.string(field)
            case 3:
                path = try reader.bytes(field)
                hasPath = true
            case 4: value = try reader.bytes(field)
            case 5: isDirectory = try reader.bool(field)
            case 6: previousValue = try reader.bytes(field)
            case 7: previousIndex = try reader.uint64(field)
            case 8: previousExists = try reader.bool(field)
            case 9: expiration = try reader.int64(field)
            case 12: isRecursive = try reader.bool(field)
            case 15: time = try reader.int64(field)
            case 17: isRefresh = try reader.bool(field)
            default: try reader.skip(field)
            }
        }
    }

    /// What it asks of the tree.
    enum Change: Equatable {
        case command(V2Command)
        /// Of what etcd itself keeps there.
        case internalKey
        /// It only reads.
        case none
    }

    var change: Change {
        let action: V2Command.Action
        switch method {
        case "SYNC": return .command(V2Command(.expire, V2Path(.keys, names: [])))
        case "PUT": action = .put
        case "POST": action = .post
        case "DELETE": action = .delete
        default: return .none
        }
        let names = V2Path(.keys, path.array).names
        guard let root = names.first.flatMap(V2Path.Root.init(etcd:)) else { return .internalKey }
        var command = V2Command(action, V2Path(root, names: Array(names.dropFirst())))
        command.value = value
        command.isDirectory = isDirectory
        command.isRecursive = isRecursive
        command.previousValue = previousValue
        command.previousIndex = previousIndex
        command.previousExists = previousExists
        command.isRefresh = isRefresh
        return .command(command)
    }

    /// When the member that was asked started, in nanoseconds since 1970: the last such moment before the key ends.
    ///
    /// Nothing else in a request tells the time.
    var earliestTime: Int64 {
        let milliseconds = expiration / 1_000_000
        let age = (milliseconds - Int64(id >> 8 & Self.clockMask)) & Int64(Self.clockMask)
        return max(0, milliseconds - age) * 1_000_000
    }

    /// Five bytes.
    private static let clockMask: UInt64 = 0xff_ffff_ffff
}

extension V2Path.Root {
    /// The tree that lies under a name in etcd's root; nil for those that no client sees.
    init?(etcd name: [UInt8]) {
        switch name {
        case [UInt8(ascii: "1")]: self = .keys
        case [UInt8(ascii: "2")]: self = .auth
        default: return nil
        }
    }
}
