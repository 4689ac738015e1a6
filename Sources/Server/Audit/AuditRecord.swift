// AuditRecord.swift: one call as a line of JSON: caller, address, request, cost and outcome.
// Belongs here: the fields and their order, a stable interface to which fields are only added; the lines for expired
// leases and dropped lines. Never here: stored values, passwords or tokens.

internal import Calls
internal import Etcd
internal import Member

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
    func line(at time: LogTimestamp) -> [UInt8] {
        var json = JSONLine()
        json.time("ts", time)
        json.text("event", "\(event)")
        json.text("rpc", rpc)
        json.text("remote", remote)
        if let user { json.text("user", user) }
        if let certificate { json.text("certificate", certificate) }
        json.fields(subject)
        json.number("request_bytes", Int64(requestBytes))
        if let microseconds {
            json.number("response_bytes", Int64(responseBytes))
            json.number("micros", microseconds)
        }
        if let code { json.text("code", code.goName) }
        if let revision { json.number("revision", revision) }
        if let succeeded { json.flag("succeeded", succeeded) }
        if !error.isEmpty { json.text("error", error) }
        return json.finish()
    }

    /// The line for an expired lease, whose keys were deleted without a client call.
    static func expired(_ expiry: LeaseExpiry, at time: LogTimestamp) -> [UInt8] {
        var json = JSONLine()
        json.time("ts", time)
        json.text("event", "expired")
        json.number("lease", expiry.lease)
        json.number("revision", expiry.revision)
        json.number("count", Int64(expiry.keyCount))
        let keys = expiry.keys.map { key in
            var shown = JSONLine()
            shown.key("key", key)
            return shown.encodedFields
        }
        json.list("keys", keys)
        return json.finish()
    }

    /// The line that stands in for `count` lines dropped from a full buffer.
    static func missing(_ count: UInt64) -> [UInt8] {
        var json = JSONLine()
        json.time("ts", .now())
        json.text("event", "dropped")
        json.number("count", Int64(clamping: count))
        return json.finish()
    }
}

/// Builds a single-line JSON object.
struct JSONLine {
    private var bytes: [UInt8] = []

    init() {
        bytes.reserveCapacity(320)
    }

    mutating func time(_ name: StaticString, _ time: LogTimestamp) {
        begin(name)
        bytes.append(UInt8(ascii: "\""))
        time.write(to: &bytes)
        bytes.append(UInt8(ascii: "\""))
    }

    mutating func text(_ name: StaticString, _ text: String) {
        begin(name)
        LogLine.quote(text, to: &bytes)
    }

    mutating func number(_ name: StaticString, _ number: Int64) {
        begin(name)
        bytes.append(contentsOf: "\(number)".utf8)
    }

    mutating func flag(_ name: StaticString, _ value: Bool) {
        begin(name)
        bytes.append(contentsOf: (value ? "true" : "false").utf8)
    }

    /// Adds bytes as text if they are valid UTF-8, otherwise as hex under `NAME_hex`; truncates at `keyBytesMax`.
    mutating func key(_ name: StaticString, _ key: Bytes) {
        let isTruncated = key.count > Self.keyBytesMax
        let shown = key.withUnsafeBytes { Array($0.prefix(Self.keyBytesMax)) }
        if let text = String(validating: shown, as: UTF8.self) {
            self.text(name, text)
        } else {
            begin(name, suffix: "_hex")
            bytes.append(UInt8(ascii: "\""))
            for byte in shown {
                bytes.append(Self.digits[Int(byte >> 4)])
                bytes.append(Self.digits[Int(byte & 15)])
            }
            bytes.append(UInt8(ascii: "\""))
        }
        if isTruncated { number("key_bytes", Int64(key.count)) }
    }

    mutating func fields(_ encoded: [UInt8]) {
        guard !encoded.isEmpty else { return }
        if !bytes.isEmpty { bytes.append(UInt8(ascii: ",")) }
        bytes += encoded
    }

    /// Adds an array of objects, each given as its encoded fields.
    mutating func list(_ name: StaticString, _ objects: [[UInt8]]) {
        begin(name)
        bytes.append(UInt8(ascii: "["))
        for (index, object) in objects.enumerated() {
            if index > 0 { bytes.append(UInt8(ascii: ",")) }
            bytes.append(UInt8(ascii: "{"))
            bytes += object
            bytes.append(UInt8(ascii: "}"))
        }
        bytes.append(UInt8(ascii: "]"))
    }

    /// The fields without braces, for embedding in another object.
    var encodedFields: [UInt8] { bytes }

    consuming func finish() -> [UInt8] {
        [UInt8(ascii: "{")] + bytes + [UInt8(ascii: "}"), UInt8(ascii: "\n")]
    }

    private mutating func begin(_ name: StaticString, suffix: StaticString = "") {
        if !bytes.isEmpty { bytes.append(UInt8(ascii: ",")) }
        bytes.append(UInt8(ascii: "\""))
        for part in [name, suffix] {
            bytes.append(
                contentsOf: UnsafeRawBufferPointer(
                    start: part.utf8Start, count: part.utf8CodeUnitCount))
        }
        bytes.append(UInt8(ascii: "\""))
        bytes.append(UInt8(ascii: ":"))
    }

    private static let keyBytesMax = 1024
    private static let digits = Array("0123456789abcdef".utf8)
}
