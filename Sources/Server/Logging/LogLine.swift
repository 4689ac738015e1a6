// LogLine.swift: encodes a log event as one line, in the JSON or console format of etcd's logger, zap.
// Belongs here: layout and escaping, so that no value can end a line or forge a field. Never here: outputs
// (LogSink.swift).

internal import Formatting
import Logging
internal import Settings

enum LogLine {
    /// Returns the line, including its trailing newline.
    static func encode(
        _ format: LogFormat, level: Logger.Level, time: LogTimestamp, message: String,
        fields: [(name: String, value: Logger.MetadataValue)]
    ) -> [UInt8] {
        var line: [UInt8] = []
        line.reserveCapacity(256)
        switch format {
        case .json:
            append(#"{"level":"\#(word(for: level))","ts":""#, to: &line)
            time.write(to: &line)
            append(#"","msg":"#, to: &line)
            quote(message, to: &line)
            for field in fields.prefix(LogLimits.fieldsMax) {
                line.append(UInt8(ascii: ","))
                append(field, reserving: ["level", "ts", "msg"], to: &line)
            }
            line.append(UInt8(ascii: "}"))
        case .console:
            time.write(to: &line)
            append("\t\(word(for: level))\t", to: &line)
            escape(message, to: &line)
            if !fields.isEmpty {
                append("\t{", to: &line)
                for (index, field) in fields.prefix(LogLimits.fieldsMax).enumerated() {
                    if index > 0 { append(", ", to: &line) }
                    append(field, reserving: [], to: &line)
                }
                line.append(UInt8(ascii: "}"))
            }
        }
        line.append(UInt8(ascii: "\n"))
        return line
    }

    /// zap's name for a level.
    static func word(for level: Logger.Level) -> String {
        switch level {
        case .trace, .debug: "debug"
        case .info, .notice: "info"
        case .warning: "warn"
        case .error: "error"
        case .critical: "fatal"
        }
    }

    /// Fields whose values are always redacted.
    private static let secretNames: Set<String> = [
        "password", "token", "authorization", "secret", "hashedPassword", "key_material",
    ]

    private static func append(
        _ field: (name: String, value: Logger.MetadataValue), reserving reserved: Set<String>,
        to line: inout [UInt8]
    ) {
        quote(reserved.contains(field.name) ? "field.\(field.name)" : field.name, to: &line)
        line.append(UInt8(ascii: ":"))
        if secretNames.contains(field.name) {
            quote("(hidden)", to: &line)
        } else {
            append(field.value, to: &line)
        }
    }

    private static func append(_ value: Logger.MetadataValue, to line: inout [UInt8]) {
        switch value {
        case .string(let text):
            quote(text, to: &line)
        case .stringConvertible(let value):
            quote(value.description, to: &line)
        case .array(let values):
            line.append(UInt8(ascii: "["))
            for (index, value) in values.prefix(LogLimits.fieldsMax).enumerated() {
                if index > 0 { line.append(UInt8(ascii: ",")) }
                append(value, to: &line)
            }
            line.append(UInt8(ascii: "]"))
        case .dictionary(let members):
            line.append(UInt8(ascii: "{"))
            let sorted = members.sorted { $0.key < $1.key }.prefix(LogLimits.fieldsMax)
            for (index, member) in sorted.enumerated() {
                if index > 0 { line.append(UInt8(ascii: ",")) }
                append((member.key, member.value), reserving: [], to: &line)
            }
            line.append(UInt8(ascii: "}"))
        }
    }

    private static func append(_ text: String, to line: inout [UInt8]) {
        line.append(contentsOf: text.utf8)
    }

    /// Writes text in quotes, with JSON's escapes.
    static func quote(_ text: String, to line: inout [UInt8]) {
        line.append(UInt8(ascii: "\""))
        escape(text, to: &line)
        line.append(UInt8(ascii: "\""))
    }

    /// Appends text with JSON escapes, truncated to `LogLimits.textBytesMax` at a Unicode scalar boundary.
    private static func escape(_ text: String, to line: inout [UInt8]) {
        var text = text
        text.withUTF8 { bytes in
            var end = min(bytes.count, LogLimits.textBytesMax)
            while end < bytes.count, UTF8.isContinuation(bytes[end]) { end -= 1 }
            let kept = UnsafeBufferPointer(rebasing: bytes[..<end])
            JSONText.escape(kept, style: .log) { line.append(contentsOf: $0) }
            if end < bytes.count { append("…(cut)", to: &line) }
        }
    }
}
