// AuditSubject.swift: the keys, leases and members that a request refers to; never its values.
// Belongs here: which request fields are logged. Never here: when they are logged (CallObserver.swift).

internal import Etcd
internal import Formatting

/// The part of a request that an audit log shows.
enum AuditSubject {
    /// How much has been logged for a transaction, including nested transactions.
    private struct OutputUsage {
        var operations = 0
        var bytes = 0

        /// Whether to omit further operations; one adds at most two keys, so the logged ones stay below 32 KiB.
        var isFull: Bool { operations >= 32 || bytes >= 16 << 10 }
    }

    /// The logged fields of a request, as JSON; empty if the message cannot be decoded.
    static func fields(of method: Method, _ message: [UInt8]) -> [UInt8] {
        do throws(WireError) {
            return try encode(method, message)
        } catch {
            return []
        }
    }

    private static func encode(_ method: Method, _ message: [UInt8]) throws(WireError) -> [UInt8] {
        var json = LogLine.writer()
        switch method {
        case .range, .rangeStream: read(try RangeRequest(decoding: message), &json)
        case .put: put(try PutRequest(decoding: message), &json)
        case .deleteRange:
            let request = try DeleteRangeRequest(decoding: message)
            range(request.key, request.rangeEnd, &json)
        case .txn: try transaction(message, &json)
        case .compact: json.number("revision", try CompactionRequest(decoding: message).revision)
        case .watch:
            guard case .create(let request) = try WatchRequest(decoding: message) else { break }
            range(request.key, request.rangeEnd, &json)
            if request.startRevision != 0 { json.number("revision", request.startRevision) }
        case .leaseGrant:
            let request = try LeaseGrantRequest(decoding: message)
            json.number("lease", request.id)
            json.number("ttl", request.ttl)
        case .leaseRevoke: json.number("lease", try LeaseRevokeRequest(decoding: message).id)
        case .leaseTimeToLive:
            json.number("lease", try LeaseTimeToLiveRequest(decoding: message).id)
        case .leaseKeepAlive:
            json.number("lease", try LeaseKeepAliveRequest(decoding: message).id)
        case .memberAdd:
            let request = try MemberAddRequest(decoding: message)
            json.text("peer_urls", request.peerURLs.joined(separator: ","))
            if request.isLearner { json.flag("learner", true) }
        case .memberRemove: member(try MemberRemoveRequest(decoding: message).id, &json)
        case .memberUpdate:
            let request = try MemberUpdateRequest(decoding: message)
            member(request.id, &json)
            json.text("peer_urls", request.peerURLs.joined(separator: ","))
        case .memberPromote: member(try MemberPromoteRequest(decoding: message).id, &json)
        case .moveLeader: member(try MoveLeaderRequest(decoding: message).targetID, &json)
        case .alarm:
            let request = try AlarmRequest(decoding: message)
            json.number("action", Int64(request.action.rawValue))
            json.number("alarm", Int64(request.alarm.rawValue))
            member(request.memberID, &json)
        case .hashKV: json.number("revision", try HashKVRequest(decoding: message).revision)
        case .format:
            json.number("version", Int64(clamping: try FormatRequest(decoding: message).version))
        case .scale: json.number("size", try DeclareMembersRequest(decoding: message).count)
        case .archive:
            json.number("action", Int64(try ArchiveRequest(decoding: message).action.rawValue))
        case .standby:
            json.number("action", Int64(try StandbyRequest(decoding: message).action.rawValue))
        case .quota: quota(try QuotaRequest(decoding: message), &json)
        case .config: config(try ConfigRequest(decoding: message), &json)
        case .ca: ca(try CARequest(decoding: message), &json)
        case .changes:
            let request = try ChangesRequest(decoding: message)
            range(request.key, request.rangeEnd, &json)
        case .query: json.binary("sql", Bytes(try QueryRequest(decoding: message).sql))
        case .lock, .unlock, .campaign, .proclaim, .leader, .observe, .resign:
            try coordination(method, message, &json)
        case .authenticate, .userAdd, .userGet, .userDelete, .userChangePassword, .userGrantRole,
            .userRevokeRole, .roleAdd, .roleGet, .roleDelete, .roleGrantPermission,
            .roleRevokePermission:
            try account(method, message, &json)
        // These methods have no fields to log.
        case .report, .leaseLeases, .memberList, .status, .defragment, .hash, .snapshot, .downgrade,
            .authEnable, .authDisable, .authStatus, .userList, .roleList, .healthCheck,
            .healthWatch, .healthList, .bundle:
            break
        }
        return json.bytes
    }

    /// A change has all settings as they are to be; its secrets appear only by their IDs.
    private static func config(_ request: ConfigRequest, _ json: inout JSONWriter) {
        let change = request.change
        let backup = request.change.backup
        json.number("action", Int64(request.action.rawValue))
        if request.action != .read { json.text("change", change.id.idText) }
        guard request.action == .propose else { return }
        let values = (change.values + backup.values).map { "\($0.name)=\($0.text)" }
        json.text("settings", values.joined(separator: ","))
        json.text("credentials", String(backup.credentials.prefix(32)))
        json.text(
            "recovery_key", backup.key.hasPrefix("age1") ? backup.key : String(backup.key.prefix(3))
        )
        if let source = change.source {
            json.text("source", source.text)
            json.text("source_credentials", String(source.credentials.prefix(32)))
        }
        if change.resumes { json.flag("resumes", true) }
    }

    private static func ca(_ request: CARequest, _ json: inout JSONWriter) {
        json.number("action", Int64(request.action.rawValue))
        json.text("name", request.action == .createToken ? request.token.id : request.name)
        if !request.prefix.isEmpty { json.binary("prefix", request.prefix) }
    }

    private static func read(_ request: RangeRequest, _ json: inout JSONWriter) {
        range(request.key, request.rangeEnd, &json)
        if request.revision != 0 { json.number("revision", request.revision) }
        if request.limit != 0 { json.number("limit", request.limit) }
        if request.serializable { json.flag("serializable", true) }
    }

    private static func quota(_ request: QuotaRequest, _ json: inout JSONWriter) {
        let action = request.action == .setExtended ? .set : request.action
        json.number("action", Int64(action.rawValue))
        guard action != .list else { return }
        json.binary("prefix", request.rule.prefix)
        json.flag("each_child", request.rule.isPerChild)
        json.number("bytes_limit", request.rule.bytesMax)
        json.number("keys_limit", request.rule.keysMax)
        json.number("current_bytes_limit", request.rule.currentBytesMax)
        json.flag("bytes_limit_soft", request.rule.isSoft)
    }

    /// Adds the first operations of a transaction, and its label if `martlet undo` sent it.
    private static func transaction(_ message: [UInt8], _ json: inout JSONWriter) throws(WireError)
    {
        let request = try TxnRequest(decoding: message)
        var usage = OutputUsage()
        txn(request, &json, &usage)
        let all = count(request)
        if usage.operations < all { json.number("operations", Int64(all)) }
        // A malformed label must not hide the operations.
        let undo = UndoLabel(valid: message)?.text ?? Bytes()
        if !undo.isEmpty { json.binary("undo", undo) }
    }

    /// Adds the names of locks and elections, and the keys that represent their owners.
    private static func coordination(
        _ method: Method, _ message: [UInt8], _ json: inout JSONWriter
    ) throws(WireError) {
        switch method {
        case .lock:
            let request = try LockRequest(decoding: message)
            json.binary("name", request.name)
            if request.lease != 0 { json.number("lease", request.lease) }
        case .unlock: json.binary("key", try UnlockRequest(decoding: message).key)
        case .campaign:
            let request = try CampaignRequest(decoding: message)
            json.binary("name", request.name)
            json.number("value_bytes", Int64(request.value.count))
            if request.lease != 0 { json.number("lease", request.lease) }
        case .proclaim:
            let request = try ProclaimRequest(decoding: message)
            json.binary("key", request.leader?.key ?? Bytes())
            json.number("value_bytes", Int64(request.value.count))
        case .leader, .observe: json.binary("name", try LeaderRequest(decoding: message).name)
        case .resign:
            json.binary("key", try ResignRequest(decoding: message).leader?.key ?? Bytes())
        default: preconditionFailure("\(method) is of another service")
        }
    }

    /// Adds the names of users and roles, and the key ranges of permissions.
    private static func account(
        _ method: Method, _ message: [UInt8], _ json: inout JSONWriter
    ) throws(WireError) {
        switch method {
        case .authenticate: json.text("name", try AuthenticateRequest(decoding: message).name)
        case .userAdd: json.text("name", try AuthUserAddRequest(decoding: message).name)
        case .userChangePassword:
            json.text("name", try AuthUserChangePasswordRequest(decoding: message).name)
        case .userGet, .userDelete, .roleAdd, .roleGet, .roleDelete:
            json.text("name", try AuthNameRequest(decoding: message).name)
        case .userGrantRole, .userRevokeRole:
            let request = try AuthUserRoleRequest(decoding: message)
            json.text("name", request.user)
            json.text("role", request.role)
        case .roleGrantPermission:
            let request = try AuthRoleGrantPermissionRequest(decoding: message)
            json.text("role", request.role)
            guard let permission = request.permission else { break }
            json.number("permission", Int64(permission.kind))
            range(permission.key, permission.rangeEnd, &json)
        case .roleRevokePermission:
            let request = try AuthRoleRevokePermissionRequest(decoding: message)
            json.text("role", request.role)
            range(request.key, request.rangeEnd, &json)
        default: preconditionFailure("\(method) is of another service")
        }
    }

    private static func range(_ key: Bytes, _ end: Bytes, _ json: inout JSONWriter) {
        json.binary("key", key)
        if !end.isEmpty { json.binary("range_end", end) }
    }

    private static func put(_ request: PutRequest, _ json: inout JSONWriter) {
        json.binary("key", request.key)
        json.number("value_bytes", Int64(request.value.count))
        if request.lease != 0 { json.number("lease", request.lease) }
    }

    private static func member(_ id: UInt64, _ json: inout JSONWriter) {
        json.text("member", id.idText)
    }

    private static func txn(
        _ request: TxnRequest, _ json: inout JSONWriter, _ usage: inout OutputUsage
    ) {
        json.number("compares", Int64(request.compare.count))
        for (name, operations) in [("success", request.success), ("failure", request.failure)] {
            guard !operations.isEmpty, !usage.isFull else { continue }
            json.beginArray(name)
            for each in operations {
                guard !usage.isFull else { break }
                operation(each, &json, &usage)
            }
            json.endArray()
        }
    }

    /// Counts the operations of a transaction, including nested ones.
    private static func count(_ request: TxnRequest) -> Int {
        var sum = request.success.count + request.failure.count
        for list in [request.success, request.failure] {
            for case .txn(let nested) in list { sum += count(nested) }
        }
        return sum
    }

    private static func operation(
        _ operation: RequestOp, _ json: inout JSONWriter, _ usage: inout OutputUsage
    ) {
        usage.operations += 1
        json.beginObject()
        defer { json.endObject() }
        let start = json.bytes.count
        switch operation {
        case .range(let request):
            json.text("op", "range")
            range(request.key, request.rangeEnd, &json)
        case .put(let request):
            json.text("op", "put")
            put(request, &json)
        case .deleteRange(let request):
            json.text("op", "delete")
            range(request.key, request.rangeEnd, &json)
        case .txn(let request):
            json.text("op", "txn")
            txn(request, &json, &usage)
            // The bytes of the nested operations are already counted.
            return
        case .none: json.text("op", "none")
        }
        usage.bytes += json.bytes.count - start
    }
}
