// ForwardCodec.swift: the wire encoding of forwarded requests and their responses.
// Belongs here: fields and their numbers. Never here: when a request is forwarded (Forwarder.swift).
// Requests use etcd's own messages, so the client codec is reused and a client's bytes are forwarded unchanged. The
// caller is sent as a user name that the forwarding member has authenticated, never as a token or password.
//
//   requests: 1 request*   request: 1 sequence  2 kind  3 message  4 nonce  5 user  6 auth revision  7 term  8 round
//                                   9 lightly loaded  10 API v2  11 format  12 fence  13 retry  14 burst  15 archive
//                                   16 no longer used  17 standby  18 quota  19 connection  20 CA
//   responses: 1 response*   response: 1 sequence  2 index  3 outcome  4 message  5 status text  6 term  7 round
//                                      8 exceeded limit  9 its member  10 that member's memory limit in MiB
//
// A round numbers the heartbeats that confirm a leader for linearizable reads. Each frame carries its sender's term and
// round, or 0 if there is nothing to report. The leader treats those of a request like a heartbeat response.

internal import Calls
package import Etcd
package import Raft
internal import V2Store

package struct WireList<Element: WireMessage & Hashable>: WireMessage, Hashable {
    package var elements: [Element]

    package static var empty: Self { Self(elements: []) }
    package var bytesExpected: Int { elements.reduce(0) { $0 + $1.bytesExpected } }

    package init(elements: [Element]) {
        self.elements = elements
    }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: try reader.messages(field, into: &elements)
            default: try reader.skip(field)
            }
        }
    }

    package func encode(into writer: inout ProtoWriter) {
        for element in elements { writer.message(1, element) }
    }
}

package struct ForwardedRequestFields: WireMessage, Hashable {
    /// The request kinds; their numbers are never reused.
    enum Kind: UInt64 {
        case put = 1
        case deleteRange
        case txn
        case compact
        case leaseGrant
        case leaseRevoke
        case leaseKeepAlive
        case leaseTimeToLive
        case leaseLeases
        case alarm
        case memberAdd
        case memberRemove
        case memberUpdate
        case memberPromote
        case publishMember
        case memberReplace
        case authEnable
        case authDisable
        case addUser
        case deleteUser
        case changePassword
        case grantRole
        case revokeRole
        case addRole
        case deleteRole
        case grantPermission
        case revokePermission
        case login
        case loginUsed
        case declareMembers
    }

    /// The request kinds that a leader of an older release may not know.
    ///
    /// An unknown `Kind` makes that leader reject the whole frame. These are therefore sent as `leaseRevoke` with a
    /// flag, and their messages have no field 1. An older leader ignores the flag and tries to revoke lease 0, which
    /// never exists, so it rejects only this request.
    enum ExtendedKind {
        case v2, format, archive, standby, quota, ca, config
    }

    package var sequence: UInt64 = 0
    var kind: UInt64 = 0
    package var message = Bytes()
    var nonce: UInt64 = 0
    /// The authenticated user's name; empty for an anonymous caller.
    var user = Bytes()
    var authRevision: UInt64 = 0
    var term: UInt64 = 0
    var round: UInt64 = 0
    var isLightlyLoaded = false
    /// If set, this replaces `kind`.
    var extendedKind: ExtendedKind?
    var isFence = false
    var isRetry = false
    var isBurst = false
    var connection: UInt64 = 0

    package static var empty: Self { Self() }
    package var bytesExpected: Int { message.count + user.count + 40 }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: sequence = try reader.uint64(field)
            case 2: kind = try reader.uint64(field)
            case 3: message = try reader.bytes(field)
            case 4: nonce = try reader.uint64(field)
            case 5: user = try reader.bytes(field)
            case 6: authRevision = try reader.uint64(field)
            case 7: term = try reader.uint64(field)
            case 8: round = try reader.uint64(field)
            case 9: isLightlyLoaded = try reader.bool(field)
            case 10: if try reader.bool(field) { extendedKind = .v2 }
            case 11: if try reader.bool(field) { extendedKind = .format }
            case 12: isFence = try reader.bool(field)
            case 13: isRetry = try reader.bool(field)
            case 14: isBurst = try reader.bool(field)
            case 15: if try reader.bool(field) { extendedKind = .archive }
            case 17: if try reader.bool(field) { extendedKind = .standby }
            case 18: if try reader.bool(field) { extendedKind = .quota }
            case 19: connection = try reader.uint64(field)
            case 20: if try reader.bool(field) { extendedKind = .ca }
            case 21: if try reader.bool(field) { extendedKind = .config }
            default: try reader.skip(field)
            }
        }
    }

    package func encode(into writer: inout ProtoWriter) {
        writer.uint64(1, sequence)
        writer.uint64(2, kind)
        writer.bytes(3, message)
        writer.uint64(4, nonce)
        writer.bytes(5, user)
        writer.uint64(6, authRevision)
        writer.uint64(7, term)
        writer.uint64(8, round)
        writer.bool(9, isLightlyLoaded)
        writer.bool(10, extendedKind == .v2)
        writer.bool(11, extendedKind == .format)
        writer.bool(12, isFence)
        writer.bool(13, isRetry)
        writer.bool(14, isBurst)
        writer.bool(15, extendedKind == .archive)
        writer.bool(17, extendedKind == .standby)
        writer.bool(18, extendedKind == .quota)
        writer.uint64(19, connection)
        writer.bool(20, extendedKind == .ca)
        writer.bool(21, extendedKind == .config)
    }
}

extension ForwardedRequestFields {
    /// Returns nil for kinds of request that are never forwarded.
    package init?(_ request: ForwardedRequest) {
        sequence = request.sequence
        term = request.sent.term.rawValue
        round = request.sent.round.rawValue
        isLightlyLoaded = request.isLightlyLoaded
        isFence = request.isFence
        isRetry = request.isRetry
        isBurst = request.isBurst
        connection = request.connection
        message = Bytes(request.encoded)
        if let caller = request.principal.caller {
            user = Bytes(caller.name)
            authRevision = caller.revision
        }
        switch request.body {
        case .put(let message): set(.put, message)
        case .deleteRange(let message): set(.deleteRange, message)
        case .txn(let message): set(.txn, message)
        case .compact(let message): set(.compact, message)
        case .leaseGrant(let message): set(.leaseGrant, message)
        case .leaseRevoke(let message): set(.leaseRevoke, message)
        case .leaseKeepAlive(let message): set(.leaseKeepAlive, message)
        case .leaseTimeToLive(let message): set(.leaseTimeToLive, message)
        case .leaseLeases: kind = Kind.leaseLeases.rawValue
        case .alarm(let message): set(.alarm, message)
        case .memberAdd(let message, let nonce):
            set(.memberAdd, message)
            self.nonce = nonce
        case .memberRemove(let message): set(.memberRemove, message)
        case .memberUpdate(let message): set(.memberUpdate, message)
        case .memberPromote(let message): set(.memberPromote, message)
        case .publishMember(let message): set(.publishMember, message)
        case .memberReplace(let message, let nonce):
            set(.memberReplace, message)
            self.nonce = nonce
        case .declareMembers(let message): set(.declareMembers, message)
        // The next leader decides for itself, so a deposed one sends a mere query.
        case .assignVotes: set(.declareMembers, DeclareMembersRequest.with { $0.count = -1 })
        case .auth(let command): set(command)
        case .v2(let command): set(extended: .v2, command)
        case .control(.format(let message)): set(extended: .format, message)
        case .control(.archive(let message)): set(extended: .archive, message)
        case .control(.standby(let message)): set(extended: .standby, message)
        case .control(.quota(let message)): set(extended: .quota, message)
        case .control(.ca(let message)): set(extended: .ca, message)
        case .control(.config(let message)): set(extended: .config, message)
        case .follow: set(extended: .standby, StandbyRequest.with { $0.action = .obsolete })
        case .loginUsed(let message): set(.loginUsed, message)
        case .moveLeader, .defragment, .readIndex, .subscribe: return nil
        }
    }

    private mutating func set(extended kind: ExtendedKind, _ message: some WireMessage) {
        self.kind = Kind.leaseRevoke.rawValue
        extendedKind = kind
        // Re-encode: the client's bytes may contain a field 1, which older releases would read as a lease ID.
        self.message = Bytes(message.encoded())
    }

    private mutating func set(_ command: AuthCommand) {
        switch command {
        case .enable: kind = Kind.authEnable.rawValue
        case .disable: kind = Kind.authDisable.rawValue
        case .addUser(let message): set(.addUser, message)
        case .deleteUser(let message): set(.deleteUser, message)
        case .changePassword(let message): set(.changePassword, message)
        case .grantRole(let message): set(.grantRole, message)
        case .revokeRole(let message): set(.revokeRole, message)
        case .addRole(let message): set(.addRole, message)
        case .deleteRole(let message): set(.deleteRole, message)
        case .grantPermission(let message): set(.grantPermission, message)
        case .revokePermission(let message): set(.revokePermission, message)
        case .login(let message): set(.login, message)
        }
    }

    private mutating func set(_ kind: Kind, _ message: some WireMessage) {
        self.kind = kind.rawValue
        if self.message.isEmpty { self.message = Bytes(message.encoded()) }
    }

    /// Decodes the request, with the forwarding member as its origin.
    func request(from member: MemberID) throws(WireError) -> ReplicaRequest {
        var request = ReplicaRequest(
            origin: .member(member, sequence: sequence), body: try body(), byteCount: message.count,
            principal: principal)
        request.sent = SenderState(term: Term(term), round: ReadRound(round))
        request.isLightlyLoaded = isLightlyLoaded
        request.isFence = isFence
        request.isRetry = isRetry
        request.isBurst = isBurst
        request.connection = connection
        return request
    }

    /// Decodes the body; throws `unknownKind` for a kind that only a newer release knows, or a decoding error.
    func body() throws(WireError) -> ReplicaRequest.Body {
        let bytes = message.array
        switch extendedKind {
        case .v2: return .v2(try V2Command(decoding: bytes))
        case .format: return .control(.format(try FormatRequest(decoding: bytes)))
        case .archive: return .control(.archive(try ArchiveRequest(decoding: bytes)))
        case .standby: return .control(.standby(try StandbyRequest(decoding: bytes)))
        case .quota: return .control(.quota(try QuotaRequest(decoding: bytes)))
        case .ca: return .control(.ca(try CARequest(decoding: bytes)))
        case .config: return .control(.config(try ConfigRequest(decoding: bytes)))
        case nil: break
        }
        guard let kind = Kind(rawValue: kind) else { throw .unknownKind(kind) }
        switch kind {
        case .put: return .put(try PutRequest(decoding: bytes))
        case .deleteRange: return .deleteRange(try DeleteRangeRequest(decoding: bytes))
        case .txn: return .txn(try TxnRequest(decoding: bytes))
        case .compact: return .compact(try CompactionRequest(decoding: bytes))
        case .leaseGrant: return .leaseGrant(try LeaseGrantRequest(decoding: bytes))
        case .leaseRevoke: return .leaseRevoke(try LeaseRevokeRequest(decoding: bytes))
        case .leaseKeepAlive: return .leaseKeepAlive(try LeaseKeepAliveRequest(decoding: bytes))
        case .leaseTimeToLive: return .leaseTimeToLive(try LeaseTimeToLiveRequest(decoding: bytes))
        case .leaseLeases: return .leaseLeases
        case .alarm: return .alarm(try AlarmRequest(decoding: bytes))
        case .memberAdd:
            return .memberAdd(try MemberAddRequest(decoding: bytes), nonce: nonce)
        case .memberRemove: return .memberRemove(try MemberRemoveRequest(decoding: bytes))
        case .memberUpdate: return .memberUpdate(try MemberUpdateRequest(decoding: bytes))
        case .memberPromote: return .memberPromote(try MemberPromoteRequest(decoding: bytes))
        case .publishMember: return .publishMember(try PublishMemberRequest(decoding: bytes))
        case .memberReplace:
            return .memberReplace(try MemberReplaceRequest(decoding: bytes), nonce: nonce)
        case .declareMembers:
            return .declareMembers(try DeclareMembersRequest(decoding: bytes))
        case .loginUsed: return .loginUsed(try LoginUsedRequest(decoding: bytes))
        case .authEnable, .authDisable, .addUser, .deleteUser, .changePassword, .grantRole,
            .revokeRole, .addRole, .deleteRole, .grantPermission, .revokePermission, .login:
            return .auth(try command(kind, bytes))
        }
    }

    private func command(_ kind: Kind, _ bytes: [UInt8]) throws(WireError) -> AuthCommand {
        switch kind {
        case .authEnable: return .enable
        case .authDisable: return .disable
        case .addUser: return .addUser(try AuthUserAddRequest(decoding: bytes))
        case .deleteUser: return .deleteUser(try AuthNameRequest(decoding: bytes))
        case .changePassword:
            return .changePassword(try AuthUserChangePasswordRequest(decoding: bytes))
        case .grantRole: return .grantRole(try AuthUserRoleRequest(decoding: bytes))
        case .revokeRole: return .revokeRole(try AuthUserRoleRequest(decoding: bytes))
        case .addRole: return .addRole(try AuthNameRequest(decoding: bytes))
        case .deleteRole: return .deleteRole(try AuthNameRequest(decoding: bytes))
        case .grantPermission:
            return .grantPermission(try AuthRoleGrantPermissionRequest(decoding: bytes))
        case .revokePermission:
            return .revokePermission(try AuthRoleRevokePermissionRequest(decoding: bytes))
        case .login: return .login(try LoginRequest(decoding: bytes))
        default: throw .unknownKind(kind.rawValue)
        }
    }

    /// The identity under which the request executes, as stated by the forwarding member; members trust each other.
    var principal: Principal {
        guard !user.isEmpty else { return .anonymous }
        return .user(Caller(name: user.array, revision: authRevision))
    }
}

package struct ForwardedResponseFields: WireMessage, Hashable {
    var sequence: UInt64 = 0
    var index: UInt64 = 0
    /// 0 for a response message, 1 if the request may be resent (`notTaken`), else 1 plus the error's gRPC code.
    var outcome: UInt64 = 0
    var message = Bytes()
    var text = ""
    var limitKind: UInt64 = 0
    var limitMember: UInt64 = 0
    var limitMebibytes: UInt64 = 0
    var term: UInt64 = 0
    var round: UInt64 = 0

    package static var empty: Self { Self() }
    package var bytesExpected: Int { message.count + 32 }

    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: sequence = try reader.uint64(field)
            case 2: index = try reader.uint64(field)
            case 3: outcome = try reader.uint64(field)
            case 4: message = try reader.bytes(field)
            case 5: text = try reader.string(field)
            case 6: term = try reader.uint64(field)
            case 7: round = try reader.uint64(field)
            case 8: limitKind = try reader.uint64(field)
            case 9: limitMember = try reader.uint64(field)
            case 10: limitMebibytes = try reader.uint64(field)
            default: try reader.skip(field)
            }
        }
    }

    package func encode(into writer: inout ProtoWriter) {
        writer.uint64(1, sequence)
        writer.uint64(2, index)
        writer.uint64(3, outcome)
        writer.bytes(4, message)
        writer.string(5, text)
        writer.uint64(6, term)
        writer.uint64(7, round)
        writer.uint64(8, limitKind)
        writer.uint64(9, limitMember)
        writer.uint64(10, limitMebibytes)
    }
}

extension ForwardedResponseFields {
    package init(_ response: ForwardedResponse) {
        sequence = response.sequence
        index = response.index.rawValue
        term = response.sent.term.rawValue
        round = response.sent.round.rawValue
        switch response.content {
        case .message(let bytes): message = Bytes(bytes)
        case .notTaken: outcome = 1
        case .failure(let status):
            outcome = 1 + UInt64(status.code.rawValue)
            text = status.message
            guard let limit = status.limit ?? ExceededLimit(impliedBy: status) else { break }
            limitKind = UInt64(limit.kind.rawValue)
            limitMember = limit.member
            limitMebibytes = UInt64(limit.memoryMebibytes)
        }
    }

    /// The decoded response; nil if its gRPC code is unknown or its round is out of range.
    package var response: ForwardedResponse? {
        guard round <= MessageFields.countMax else { return nil }
        let content: RequestOutcome
        switch outcome {
        case 0: content = .message(message.array)
        case 1: content = .notTaken
        default:
            guard let number = UInt8(exactly: outcome - 1), let code = GRPCCode(rawValue: number)
            else { return nil }
            var status = RPCStatus(code, text)
            // Set even if the leader names no limit, so that this member does not take the refusal for its own.
            status.limit = ExceededLimit(
                kindNumber: limitKind, member: limitMember, memoryMebibytes: limitMebibytes)
            content = .failure(status)
        }
        return ForwardedResponse(
            sequence: sequence, index: LogIndex(index), content: content,
            sent: SenderState(term: Term(term), round: ReadRound(round)))
    }
}

extension ReplicaRequest {
    /// Decodes and enqueues forwarded requests; returns error responses for those that did not fit in the queue.
    ///
    /// - Parameter add: enqueues the requests, and leaves the rejected ones in the array.
    package static func take(
        forwarded bytes: [UInt8], from member: MemberID, _ add: (inout [ReplicaRequest]) -> Void
    ) throws(WireError) -> [ForwardedResponse] {
        let list = try WireList<ForwardedRequestFields>(decoding: bytes)
        var requests: [ReplicaRequest] = []
        requests.reserveCapacity(list.elements.count)
        for fields in list.elements { requests.append(try fields.request(from: member)) }
        add(&requests)
        return requests.compactMap { request in
            guard case .member(_, let sequence) = request.origin else { return nil }
            return ForwardedResponse(
                sequence: sequence, index: .zero,
                content: .failure(EtcdError.tooManyRequests.status))
        }
    }
}
