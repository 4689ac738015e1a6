// Rotation.swift: log rotation settings, and the parser of --log-rotation-config-json.
// Belongs here: the flag's syntax, and which of its fields are supported. Never here: rotating files.
// Source: etcd's flag, whose fields are those of its log rotation library. Like Go, the parser matches field names
// case-insensitively and ignores unknown ones. JSON is a subset of YAML, so the YAML parser reads it.

internal import Etcd

/// When a log file is rotated, and how many rotated files are retained.
package struct Rotation: Equatable, Sendable {
    /// The size above which the file is rotated; nil to never rotate.
    package var bytesMax: Int?
    /// The number of rotated files to retain, named PATH.1 (the newest), PATH.2 and so on.
    package var backups: Int
    /// Days after its last write for which a rotated file is retained; nil for no limit.
    package var daysMax: Int?

    package static let never = Rotation(bytesMax: nil, backups: 0)
}

extension Rotation {
    /// Parses the flag's value; also returns a warning for each field that has no effect.
    static func reading(
        json text: String
    ) throws(ValueError) -> (rotation: Rotation, ineffective: [String]) {
        let formatError = ValueError(
            expected: #"an object such as {"maxsize": 100, "maxage": 30, "maxbackups": 10}"#)
        let root: YAML?
        do throws(YAML.Problem) {
            root = try YAML.first(of: text, isOnly: true)
        } catch {
            throw formatError
        }
        guard case .mapping(let members)? = root else { throw formatError }
        var mebibytes = 0
        var backups = 0
        var days = 0
        var ineffective: [String] = []
        for (name, value) in members {
            switch name.text?.lowercased() {
            case "maxsize": mebibytes = try number(value)
            case "maxbackups": backups = try number(value)
            case "maxage": days = try number(value)
            case "localtime":
                if try isOn(value) {
                    ineffective.append(
                        "localtime has no effect: rotated files are numbered, not timestamped")
                }
            case "compress":
                if try isOn(value) {
                    ineffective.append("compress has no effect: rotated files are not compressed")
                }
            default: continue
            }
        }
        let rotation = Rotation(
            bytesMax: (mebibytes == 0 ? 100 : min(mebibytes, mebibytesMax)) << 20,
            backups: backups == 0 ? backupsMax : min(backups, 1000),
            daysMax: days == 0 ? nil : days)
        return (rotation, ineffective)
    }

    /// The default for `maxbackups`; etcd keeps all files, which can fill the disk.
    private static let backupsMax = 100
    private static let mebibytesMax = 1_000_000

    private static func number(_ value: YAML) throws(ValueError) -> Int {
        try FlagValue.requireInteger(value.text ?? "", in: 0...1_000_000_000)
    }

    private static func isOn(_ value: YAML) throws(ValueError) -> Bool {
        try FlagValue.requireBoolean(value.text ?? "")
    }
}
