// V2Record.swift: a request of API v2 as the audit log tells it.
// Belongs here: which fields are shown, and never a value or a password. Never here: when (V2Exchange.swift), the line
// (Audit/AuditRecord.swift).

internal import Calls
internal import Etcd
internal import Member
internal import Services
internal import Transport

extension AuditRecord {
    /// The beginning of a record; how the request ended is for the caller to say.
    ///
    /// - Parameter keys: what it asked of /v2/keys, as far as that could be read.
    init(_ request: HTTPRequest, _ keys: V2KeysRequest?, user: String?) {
        let parts = request.path.split(separator: "/", omittingEmptySubsequences: true)
        let areaLength = parts.dropFirst().first == "auth" ? 3 : 2
        self.init(
            rpc: "\(request.method) /\(parts.prefix(areaLength).joined(separator: "/"))",
            remote: request.peer.address, user: user,
            certificate: request.peer.certificateCommonName)
        requestBytes = request.body.count
        var json = JSONLine()
        switch keys {
        case .read(let path, _, let isRecursive, _):
            json.key("key", path.shown)
            if isRecursive { json.flag("recursive", true) }
        case .watch(let interest, _, let index, _):
            json.key("key", V2Path(.keys, interest.path).shown)
            if index > 0 { json.number("index", index) }
        case .change(let command):
            json.key("key", V2Path(.keys, command.path.array).shown)
            if !command.value.isEmpty { json.number("value_bytes", Int64(command.value.count)) }
            if let seconds = command.timeToLive { json.number("ttl", Int64(clamping: seconds)) }
            if command.isRecursive { json.flag("recursive", true) }
        case nil:
            // The name of a user, the id of a member.
            let name = parts.dropFirst(areaLength).joined(separator: "/")
            if !name.isEmpty { json.text("name", name) }
        }
        subject = json.encodedFields
    }
}

extension V2Path {
    /// The root has a name here.
    fileprivate var shown: Bytes { Bytes(names.isEmpty ? [UInt8(ascii: "/")] : text) }
}

extension GRPCCode {
    /// What an answer of HTTP comes to, so that one question finds the failures of all clients.
    init(status: Int) {
        self =
            switch status {
            case ..<400: .ok
            case 401: .permissionDenied
            case 403, 409, 410, 412: .failedPrecondition
            case 404: .notFound
            case V2Exchange.clientClosedStatus: .cancelled
            case ..<500: .invalidArgument
            case 503: .unavailable
            default: .unknown
            }
    }
}
