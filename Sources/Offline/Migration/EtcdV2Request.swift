// EtcdV2Request.swift: decodes an API v2 request from etcd's WAL into a command for the v2 tree.
// Belongs here: fields and their meaning. Never here: executing it (V2Store), finding the WAL (EtcdV2Keys.swift).
// Source: etcd 3.5: etcdserver.proto, Request; the first path segment selects the subtree.

internal import Etcd
internal import Member
internal import V2Store

/// The fields of an API v2 request (etcdserverpb.Request) that matter for writes.
///
/// Up to 3.5, etcd also uses such requests to log a member's name at each start, and the cluster version.
struct EtcdV2Request: WireDecodable, Equatable {
    /// Bits 8 to 47 are the start time of the member that received the request, in Unix milliseconds.
    var id: UInt64 = 0
    var method = ""
    var path = Bytes()
    var value = Bytes()
    var isDirectory = false
    var previousValue = Bytes()
    var previousIndex: UInt64 = 0
    /// Whether the key must exist (true) or must not (false); nil for no condition.
    var previousExists: Bool?
    /// Nanoseconds since 1970; 0 for never.
    var expiration: Int64 = 0
    var isRecursive = false
    /// For SYNC, which removes expired keys: the leader's clock in Unix nanoseconds.
    var time: Int64 = 0
    var isRefresh = false
    private var hasPath = false

    static var empty: Self { Self() }

    /// All methods that etcd writes to its WAL.
    private static let methods: Set<String> = ["POST", "PUT", "DELETE", "QGET", "SYNC"]

    /// Decodes entry data as a bare v2 request; nil if it is not one.
    static func found(in data: [UInt8]) -> EtcdV2Request? {
        do throws(WireError) {
            let request = try Self(decoding: data)
            return request.hasPath && methods.contains(request.method) ? request : nil
        } catch {
            return nil
        }
    }

    // `FieldMessage` cannot tell an absent `path` or `previousExists` from an empty or false one.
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

    /// The effect of a request on the v2 tree.
    enum Change: Equatable {
        case command(V2Command)
        /// A write to etcd's internal subtree.
        case internalKey
        /// A read.
        case none
    }

    var change: Change {
        let action: V2Command.Action
        switch method {
        case "SYNC": return .command(V2Command(.expire, path: V2Path(.keys, names: [])))
        case "PUT": action = .put
        case "POST": action = .post
        case "DELETE": action = .delete
        default: return .none
        }
        let names = V2Path(.keys, text: path.array).names
        guard let root = names.first.flatMap(V2Path.Root.init(etcd:)) else { return .internalKey }
        var command = V2Command(action, path: V2Path(root, names: Array(names.dropFirst())))
        command.value = value
        command.isDirectory = isDirectory
        command.isRecursive = isRecursive
        command.previousValue = previousValue
        command.previousIndex = previousIndex
        command.previousExists = previousExists
        command.isRefresh = isRefresh
        return .command(command)
    }

    /// A lower bound on the time of the request, in Unix nanoseconds: the start time of the member that received it.
    ///
    /// Writes have no timestamp. `id` holds only the low 40 bits of the start time, so this picks the last time before
    /// `expiration` that has those bits.
    var earliestTime: Int64 {
        let milliseconds = expiration / 1_000_000
        let age = (milliseconds - Int64(id >> 8 & Self.clockMask)) & Int64(Self.clockMask)
        return max(0, milliseconds - age) * 1_000_000
    }

    /// The 40 timestamp bits of a request ID.
    private static let clockMask: UInt64 = 0xff_ffff_ffff
}

extension V2Path.Root {
    /// The subtree for a top-level name in etcd's v2 store; nil for internal subtrees.
    init?(etcd name: [UInt8]) {
        switch name {
        case [UInt8(ascii: "1")]: self = .keys
        case [UInt8(ascii: "2")]: self = .auth
        default: return nil
        }
    }
}
