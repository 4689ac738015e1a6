// LogLine.swift: encodes a log event as one line, in the JSON or console format of etcd's logger, zap.
// Belongs here: layout and escaping, so that no value can end a line or forge a field. Never here: outputs
// (LogSink.swift).

internal import Formatting
import Logging
internal import Machine
internal import Settings

enum LogLine {
    /// Returns the line, including its trailing newline.
    static func encode(
        _ format: LogFormat, level: Logger.Level, time: WallTime, message: String,
        fields: [(name: String, value: Logger.MetadataValue)], file: String = #fileID,
        lineNumber: UInt = #line
    ) -> [UInt8] {
        var json = writer()
        switch format {
        case .json:
            json.beginObject()
            json.text("level", word(for: level))
            json.key("ts")
            json.plainString(time.write)
            json.text("caller", "\(file):\(lineNumber)")
            json.text("msg", message)
            for field in fields.prefix(LogLimits.fieldsMax) {
                append(field, reserving: ["level", "ts", "caller", "msg"], to: &json)
            }
            return json.endLine()
        case .console:
            var line: [UInt8] = []
            time.write(to: &line)
            line += "\t\(word(for: level))\t".utf8
            // The message has JSON's escapes, but no quotes.
            json.string(message)
            line += json.bytes.dropFirst().dropLast()
            for (index, field) in fields.prefix(LogLimits.fieldsMax).enumerated() {
                json = writer()
                append(field, reserving: [], to: &json)
                line += (index == 0 ? "\t{" : ", ").utf8
                line += json.bytes
            }
            line += (fields.isEmpty ? "\n" : "}\n").utf8
            return line
        }
    }

    /// Returns a writer with the escapes and the length limit of log lines.
    static func writer() -> JSONWriter {
        var json = JSONWriter(.log, textBytesMax: LogLimits.textBytesMax)
        json.bytes.reserveCapacity(320)
        return json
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
        to json: inout JSONWriter
    ) {
        json.key(reserved.contains(field.name) ? "field.\(field.name)" : field.name)
        append(secretNames.contains(field.name) ? .string("(hidden)") : field.value, to: &json)
    }

    private static func append(_ value: Logger.MetadataValue, to json: inout JSONWriter) {
        switch value {
        case .string(let text): json.string(text)
        case .stringConvertible(let value): json.string(value.description)
        case .array(let values):
            json.array(of: values.prefix(LogLimits.fieldsMax)) { append($1, to: &$0) }
        case .dictionary(let members):
            json.beginObject()
            for member in members.sorted(by: { $0.key < $1.key }).prefix(LogLimits.fieldsMax) {
                append((member.key, member.value), reserving: [], to: &json)
            }
            json.endObject()
        }
    }
}
