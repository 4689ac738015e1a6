// Rotation.swift: when a log file makes way, and --log-rotation-config-json, which says so.
// Belongs here: the flag's grammar, and which of its members are honoured. Never here: rotating.
// Source: etcd's flag, whose members are those of the library that it hands them to; Go takes their names in any case,
// and passes over those that it does not know. JSON is YAML.

internal import Etcd

/// When a file makes way, and how many old ones stay.
package struct Rotation: Equatable, Sendable {
    /// The size above which a line goes into a new file; nil for never.
    package var bytesMax: Int?
    /// How many old files stay, as PATH.1 (the newest), PATH.2 and so on.
    package var backups: Int
    /// For how many days after its last line an old file stays; nil for any time.
    package var daysMax: Int?

    /// The file only grows.
    package static let never = Rotation(bytesMax: nil, backups: 0)
}

extension Rotation {
    /// What the value of the flag asks for, and what of it has no effect here.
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
        var (mebibytes, backups, days) = (0, 0, 0)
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

    /// As many stay where no number is given: a disk must not fill up for want of one.
    private static let backupsMax = 100
    private static let mebibytesMax = 1_000_000

    private static func number(_ value: YAML) throws(ValueError) -> Int {
        try FlagValue.requireInteger(value.text ?? "", in: 0...1_000_000_000)
    }

    private static func isOn(_ value: YAML) throws(ValueError) -> Bool {
        try FlagValue.requireBoolean(value.text ?? "")
    }
}
