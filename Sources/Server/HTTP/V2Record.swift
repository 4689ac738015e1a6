// V2Record.swift: the audit record of an API v2 request.
// Belongs here: which fields are logged (never a value or a password). Never here: when to log (V2Exchange.swift),
// formatting (Audit/AuditRecord.swift).

internal import Calls
internal import Etcd
internal import Formatting
internal import Member
internal import Services
internal import Transport
internal import V2Store

extension AuditRecord {
    /// Creates a record of the request; the caller fills in the outcome.
    ///
    /// - Parameter keys: the parsed /v2/keys request; nil for other paths, or if parsing failed.
    init(request: HTTPRequest, keys: V2KeysRequest?, user: String?) {
        let parts = request.path.split(separator: "/", omittingEmptySubsequences: true)
        let areaLength = parts.dropFirst().first == "auth" ? 3 : 2
        self.init(
            rpc: "\(request.method) /\(parts.prefix(areaLength).joined(separator: "/"))",
            remote: request.peer.address, user: user,
            certificate: request.peer.certificateCommonName)
        requestBytes = request.body.count
        var json = LogLine.writer()
        switch keys {
        case .read(let path, _, let isRecursive, _):
            json.binary("key", path.displayKey)
            if isRecursive { json.flag("recursive", true) }
        case .watch(let interest, _, let index, _):
            json.binary("key", V2Path(.keys, text: interest.path).displayKey)
            if index > 0 { json.number("index", index) }
        case .change(let command):
            json.binary("key", V2Path(.keys, text: command.path.array).displayKey)
            if !command.value.isEmpty { json.number("value_bytes", Int64(command.value.count)) }
            if let seconds = command.timeToLive { json.number("ttl", Int64(clamping: seconds)) }
            if command.isRecursive { json.flag("recursive", true) }
        case nil:
            // The rest of the path, such as a user name or a member ID.
            let name = parts.dropFirst(areaLength).joined(separator: "/")
            if !name.isEmpty { json.text("name", name) }
        }
        subject = json.bytes
    }
}

extension V2Path {
    /// The path for the audit log, with the root shown as "/".
    fileprivate var displayKey: Bytes { Bytes(names.isEmpty ? [UInt8(ascii: "/")] : text) }
}

extension GRPCCode {
    /// Maps an HTTP status to a gRPC code, so that one audit log query finds the failures of both APIs.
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
