// AuditRecord.swift: one call as a line of JSON: caller, address, request, cost and outcome.
// Belongs here: the fields and their order, a stable interface to which fields are only added; the lines for expired
// leases and dropped lines. Never here: stored values, passwords or tokens.

internal import Calls
internal import Etcd
internal import Formatting
internal import Machine
internal import Member
internal import Query

/// The audit record of a call, or of a watch created on a stream.
struct AuditRecord {
    /// `call` for a whole call, `watch` for a request to create a watch.
    var event: StaticString = "call"
    var rpc: String
    var remote: String
    /// The authenticated user; nil if there is none.
    var user: String?
    /// The common name of the client's verified certificate.
    var certificate: String?
    /// Whether the certificate that identifies the client is from the CA of a migrated etcd.
    var isGuest = false
    /// The request's fields from `AuditSubject`, encoded as JSON.
    var subject: [UInt8] = []
    var requestBytes = 0
    var responseBytes = 0
    /// The time from the request's arrival until its outcome was known; nil for an event within a call.
    var microseconds: Int64?
    var code: GRPCCode?
    /// The revision in a write's response, which is the write's own revision if it changed anything.
    var revision: Int64?
    /// Whether all comparisons of a transaction held.
    var succeeded: Bool?
    var error = ""

    /// The line, with its newline.
    func line(at time: WallTime) -> [UInt8] {
        var json = Self.begin("\(event)", at: time)
        json.text("rpc", rpc)
        json.text("remote", remote)
        if let user { json.text("user", user) }
        if let certificate { json.text("certificate", certificate) }
        if isGuest { json.flag("guest", true) }
        json.splice(subject)
        json.number("request_bytes", Int64(requestBytes))
        if let microseconds {
            json.number("response_bytes", Int64(responseBytes))
            json.number("micros", microseconds)
        }
        if let code { json.text("code", code.goName) }
        if let revision { json.number("revision", revision) }
        if let succeeded { json.flag("succeeded", succeeded) }
        if !error.isEmpty { json.text("error", error) }
        return json.endLine()
    }

    /// The line for an expired lease, whose keys were deleted without a client call.
    static func expired(_ expiry: LeaseExpiry, at time: WallTime) -> [UInt8] {
        var json = Self.begin("expired", at: time)
        json.number("lease", expiry.lease)
        json.number("revision", expiry.revision)
        json.number("count", Int64(expiry.keyCount))
        json.array("keys", of: expiry.keys) { json, key in
            json.beginObject()
            json.binary("key", key)
            json.endObject()
        }
        return json.endLine()
    }

    /// The line that stands in for `count` lines dropped from a full buffer.
    static func missing(_ count: UInt64) -> [UInt8] {
        var json = Self.begin("dropped", at: .now())
        json.number("count", Int64(clamping: count))
        return json.endLine()
    }

    private static func begin(_ event: String, at time: WallTime) -> JSONWriter {
        var json = LogLine.writer()
        json.beginObject()
        json.key("ts")
        json.plainString(time.write)
        json.text("event", event)
        return json
    }
}

extension JSONWriter {
    /// Adds bytes as text if they are valid UTF-8, otherwise as hex under `NAME_hex`; truncates at `keyBytesMax`.
    mutating func binary(_ name: String, _ value: Bytes) {
        let shown = value.withUnsafeBytes { Array($0.prefix(Self.keyBytesMax)) }
        if let valid = String(validating: shown, as: UTF8.self) {
            text(name, valid)
        } else {
            text(name + "_hex", shown.map(ReadableText.hexadecimal).joined())
        }
        if value.count > Self.keyBytesMax { number("key_bytes", Int64(value.count)) }
    }

    private static let keyBytesMax = 1024
}
