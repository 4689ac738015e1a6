// EtcdLoggedRequest.swift: decodes a request from etcd's WAL into a request for the executor.
// Belongs here: the relevant fields and the requesting user. Never here: applying it (EtcdReplay.swift).
// Source: etcd raft_internal.proto and etcdserver.proto; Rules.md A5-A9, A14.

internal import Etcd
internal import Member

/// Why a WAL entry cannot be replayed.
enum EtcdRequestError: Error {
    case wire(WireError)
    /// A field that no release up to 3.6 writes.
    case unknown(field: UInt32)
    /// The password hash is invalid, or a plaintext password (logged before etcd 3.5) cannot be hashed.
    case password
    /// An empty password is valid up to etcd 3.4, but allows no login since 3.5.
    case emptyPassword
}

/// A request in etcd's log (etcdserverpb.InternalRaftRequest).
struct EtcdLoggedRequest: WireDecodable {
    /// The field number and encoded message of a mutating request.
    struct Change: Equatable {
        let field: UInt32
        let message: Bytes
    }

    /// etcdserverpb.RequestHeader: the requesting user and its auth revision.
    private struct Header: FieldMessage {
        var user = ""
        var authRevision: UInt64 = 0

        static var empty: Self { Self() }

        mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
            try fields.field(2, &user)
            try fields.field(3, &authRevision)
        }
    }

    /// etcd writes at most one change per entry.
    private(set) var changes: [Change] = []
    /// An API v2 request, which does not affect v3 data.
    private(set) var v2Request: EtcdV2Request?
    private var header = Header()
    private var unknown: UInt32?

    private init() {}

    static var empty: Self { Self() }

    init(_ data: Bytes) throws(EtcdRequestError) {
        self = try Self.read(data.array)
        if let unknown { throw .unknown(field: unknown) }
    }

    /// Decodes a v3 request and, like etcd, falls back to API v2 if that fails.
    private static func read(_ data: [UInt8]) throws(EtcdRequestError) -> Self {
        do throws(WireError) {
            return try Self(decoding: data)
        } catch {
            guard let v2Request = EtcdV2Request.found(in: data) else { throw .wire(error) }
            var request = Self.empty
            request.v2Request = v2Request
            return request
        }
    }

    // `FieldMessage` would skip unknown fields, which must fail the migration.
    mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 2:
                // A wrapped v2 request. A bare one has its method name here, which never parses as a message.
                var request = EtcdV2Request()
                try reader.message(field, into: &request)
                v2Request = request
            case 4...10, 1000, 1011, 1100, 1101, 1103...1105, 1200, 1201, 1203, 1204:
                changes.append(Change(field: field.number, message: try reader.bytes(field)))
            case 100: try reader.message(field, into: &header)
            // Ignored: request ID, reads, logins, lease checkpoints, cluster version, member attributes.
            case 1, 3, 11, 1012, 1013, 1102, 1106, 1107, 1202, 1300, 1301, 1302, 9900:
                try reader.skip(field)
            default:
                unknown = unknown ?? field.number
                try reader.skip(field)
            }
        }
    }

    /// The principal as which etcd applies a change.
    ///
    /// etcd authorizes compactions, lease grants and alarms before logging them, if at all; other requests at apply
    /// time.
    func authority(of change: Change) -> Principal {
        if [7, 8, 10].contains(change.field) { return .member }
        guard !header.user.isEmpty else { return .anonymous }
        return .user(Caller(name: header.user.utf8Bytes, revision: header.authRevision))
    }
}

extension EtcdLoggedRequest.Change {
    /// Converts the change to a request for the executor.
    ///
    /// - Parameter entry: the index of the WAL entry, used to derive password salts.
    func body(entry: UInt64) throws(EtcdRequestError) -> ReplicaRequest.Body {
        switch field {
        case 4: .put(try decoded())
        case 5: .deleteRange(try decoded())
        case 6: .txn(try decoded())
        case 7: .compact(try decoded())
        case 8: .leaseGrant(try decoded())
        case 9: .leaseRevoke(try decoded())
        case 10: .alarm(try decoded())
        default: .auth(try command(entry))
        }
    }

    private func command(_ entry: UInt64) throws(EtcdRequestError) -> AuthCommand {
        switch field {
        case 1000: return .enable
        case 1011: return .disable
        case 1100:
            var request: AuthUserAddRequest = try decoded()
            // An entry with neither a hash nor a password is from 3.4 and sets the empty password: later releases
            // always log a hash.
            request.hashedPassword =
                request.options.noPassword
                ? ""
                : try Self.hash(
                    request.hashedPassword, of: request.password, salt: "\(entry) \(request.name)")
            request.password = ""
            return .addUser(request)
        case 1101: return .deleteUser(try decoded())
        case 1103:
            var request: AuthUserChangePasswordRequest = try decoded()
            guard !request.hashedPassword.isEmpty || !request.password.isEmpty else {
                throw .emptyPassword
            }
            request.hashedPassword = try Self.hash(
                request.hashedPassword, of: request.password, salt: "\(entry) \(request.name)")
            request.password = ""
            return .changePassword(request)
        case 1104: return .grantRole(try decoded())
        case 1105: return .revokeRole(try decoded())
        case 1200: return .addRole(try decoded())
        case 1201: return .deleteRole(try decoded())
        case 1203: return .grantPermission(try decoded())
        case 1204: return .revokePermission(try decoded())
        default: preconditionFailure("field \(field) is not a write")
        }
    }

    private func decoded<Message: WireMessage>() throws(EtcdRequestError) -> Message {
        do throws(WireError) {
            return try Message(decoding: message.array)
        } catch {
            throw .wire(error)
        }
    }

    /// Returns the password hash to store; etcd logs a base64 hash since 3.5, and the plaintext password before.
    ///
    /// - Parameter salt: the seed of the salt, which is deterministic so that imports for all members are identical.
    private static func hash(
        _ base64: String, of password: String, salt: String
    ) throws(EtcdRequestError) -> String {
        guard base64.isEmpty else {
            guard let hash = Base64.decode(base64.utf8Bytes), PasswordHash.isHash(hash) else {
                throw .password
            }
            return String(decoding: hash, as: UTF8.self)
        }
        let bytes = password.utf8Bytes
        guard bytes.count <= AuthLimits.passwordBytesMax, !bytes.contains(0) else {
            throw .password
        }
        let digest = SHA256()
        digest.update(salt.utf8Bytes)
        guard
            let hash = PasswordHash.make(
                bytes, cost: PasswordHash.costDefault,
                salt: Array(digest.finish().prefix(PasswordHash.saltBytes)))
        else { throw .password }
        return String(decoding: hash, as: UTF8.self)
    }
}
