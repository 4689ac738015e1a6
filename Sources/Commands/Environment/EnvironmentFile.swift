// EnvironmentFile.swift: the variables of an environment file, and the mistakes that people make in one.
// Belongs here: what the statements mean. Never here: their syntax (EnvironmentStatement.swift), which files there are.

internal import Formatting
internal import Settings

enum EnvironmentFile {
    private typealias Statement = EnvironmentStatement

    /// The text of a file, with Unix line ends and without a byte-order mark, and the errors of the file as it is.
    static func read(_ path: String) throws(ConfigurationError) -> (
        text: String, errors: [String], hasCarriageReturns: Bool
    ) {
        let raw = String(decoding: try ConfigurationFile.readBytes(path), as: UTF8.self)
        let text = raw.trimmingPrefix("\u{feff}").map { $0 == "\r\n" || $0 == "\r" ? "\n" : $0 }
        return (String(text), errors(in: raw, of: path), raw.unicodeScalars.contains("\r"))
    }

    /// Parses the variables; the last assignment of a name wins.
    static func variables(in text: String) -> [String: String] {
        let assignments = Statement.all(in: text).filter { $0.source != nil }
        return Dictionary(assignments.map { ($0.name, $0.value) }) { $1 }
    }

    /// Returns `text` with every assignment of `name` set to `value`; nil if it is unclear where one of them ends.
    static func setting(_ name: String, to value: String, in text: String) -> String? {
        var result = ""
        var rest = text[...]
        for statement in Statement.all(in: text) where statement.name == name {
            guard let source = statement.source else { continue }
            if statement.swallowsLines || statement.hasSecondSetting { return nil }
            if statement.quoted != nil, !statement.unquoted.isEmpty { return nil }
            result += rest[..<source.startIndex] + value
            rest = rest[source.endIndex...]
        }
        return result + rest
    }

    /// Quotes a value so that systemd and shells both read it unchanged; systemd differs on a shell's `'\''`.
    static func quoted(_ value: String) -> String {
        if value.allSatisfy({ $0.isLetter || $0.isNumber || "-_.".contains($0) }) { return value }
        guard value.contains("'") else { return "'\(value)'" }
        return "\"" + value.map { "\"\\`$".contains($0) ? "\\\($0)" : "\($0)" }.joined() + "\""
    }

    /// Splits a value into arguments at whitespace that is neither quoted nor escaped, as systemd splits `$NAME`.
    static func words(of value: String) -> [String] {
        var rest = value.drop(while: \.isWhitespace)
        var words = [String]()
        while !rest.isEmpty {
            var word = ""
            var quote = Character?.none
            while let next = rest.popFirst(), quote != nil || !next.isWhitespace {
                switch next {
                case "\\": if let escaped = rest.popFirst() { word.append(escaped) }
                case quote: quote = nil
                case "\"" where quote == nil, "'" where quote == nil: quote = next
                default: word.append(next)
                }
            }
            words.append(word)
            rest = rest.drop(while: \.isWhitespace)
        }
        return words
    }

    /// Describes what systemd reads differently than the author of a file meant it, without showing values.
    static func errors(in text: String, of file: String) -> [String] {
        guard !text.utf8.contains(0) else {
            return ["\(file) has zero bytes, as UTF-16 does: save it as UTF-8"]
        }
        let all = Statement.all(in: text)
        var errors = all.compactMap { $0.mistake }.map { "\(file): \($0)" }
        let active = all.filter { !Statement.isComment($0.key.unicodeScalars) }
        for (list, next) in zip(active, active.dropFirst()) where list.isSetting && !next.isSetting
        {
            guard list.value.trimmed.last == "," || next.key.first == "," else { continue }
            errors.append("\(file): \(list.label) continues only after a final backslash")
        }
        for (comment, next) in zip(all, all.dropFirst()) where next.source != nil {
            guard Statement.isComment(comment.key.unicodeScalars),
                comment.key.reversed().prefix(while: { $0 == "\\" }).count % 2 == 1,
                text.unicodeScalars[comment.key.endIndex..<next.key.startIndex]
                    .count(where: Statement.isLineEnd) == 1
            else { continue }
            errors.append(
                "\(file): systemd before 254 ignores \(next.label), because the comment above ends in a backslash"
            )
        }
        let ignored = all.filter(\.isIgnoredSetting)
        guard let first = ignored.first else { return errors }
        return errors + [
            "systemd ignores \(Units.count(ignored.count, "line")) of \(file), from \(first.label): remove "
                + "\"export\", the byte-order mark or the no-break space beside the name"
        ]
    }

    /// Describes values that kept a comment, as with Docker's `--env-file`, or a CR, as when a shell sources a file.
    static func errors(inValuesOf environment: [String: String]) -> [String] {
        environment.filter { $0.key.hasPrefix("ETCD_") }.compactMap { name, value -> String? in
            if value.utf8.contains(UInt8(ascii: "\r")) {
                return "\(name) contains a carriage return: save its file with LF line ends"
            }
            guard hasComment(value), !name.hasSuffix("PASSWORD") else { return nil }
            return "\(name) contains a # comment: move the comment to its own line"
        }.sorted()
    }

    fileprivate static func hasComment(_ value: String) -> Bool {
        [" #", "\t#", "# "].contains { (mark: String) in value.contains(mark) }
    }
}

extension EnvironmentStatement {
    /// The variable that the author meant, which systemd sets only if nothing but blanks surround it.
    fileprivate var name: String {
        String(key.trimmed.trimmingPrefix("export ").trimmingPrefix("export\t").trimmed)
    }

    /// The name for messages: without an equals sign, the rest of the key may be a secret.
    fileprivate var label: Substring { name.prefix { $0 == "_" || $0.isLetter || $0.isNumber } }

    fileprivate var isSetting: Bool { name.hasPrefix("ETCD_") || name.hasPrefix("AWS_") }

    fileprivate var isIgnoredSetting: Bool {
        isSetting && source != nil && label == name
            && !key.unicodeScalars.filter { !Self.isBlank($0) }.elementsEqual(name.unicodeScalars)
    }

    /// Whether a quote or a backslash takes in lines that were probably not meant as part of the value.
    fileprivate var swallowsLines: Bool {
        if hasOpenQuote { return true }
        let mayAssign = !isSetting || name.hasSuffix("_CLUSTER") || name.hasSuffix("_MEMBERS")
        return (source ?? "").drop { !$0.isNewline }.split(whereSeparator: \.isNewline).contains {
            Self.isComment($0.unicodeScalars) || $0.contains("ETCD_") || $0.contains("AWS_")
                || (!mayAssign && $0.drop { !$0.isLowercase && $0 != "=" }.first == "=")
        }
    }

    fileprivate var hasSecondSetting: Bool {
        unquoted.split(whereSeparator: \.isWhitespace).dropFirst().contains {
            $0.hasPrefix("ETCD") && $0.contains("=")
        }
    }

    fileprivate var mistake: String? {
        let name = name
        let isBareExport = source == nil && key.hasPrefix("export") && name == name.uppercased()
        if isBareExport || Self.isComment(name[...].unicodeScalars) { return nil }
        if isSetting, source == nil || label != name { return "\(label) has no = after it" }
        let word = name.trimmingPrefix("--").prefix { $0 != ":" && !$0.isWhitespace }
        if let flag = FlagTable.all.first(where: { $0.name == word }) {
            return "\(word) is a flag: write \(Flag.variable(flag.name))"
        }
        guard let source else { return nil }
        let hasPrefix = name == "Environment" || (label != name && name.contains("ETCD_"))
        if hasPrefix || name.hasPrefix("etcd_") {
            return "the line \(label)... has no effect: begin it with ETCD_, in upper case"
        }
        if (key + source).unicodeScalars.contains("\u{fffd}") {
            return "\(label) is not UTF-8, so systemd ignores the whole file"
        }
        if swallowsLines {
            return quoted == nil
                ? "a backslash joins a setting or a comment to the value of \(label)"
                : "the quote of \(label) does not end on its line"
        }
        if source.unicodeScalars.contains("\r") {
            return "\(label) continues after a CR: save the file with LF line ends"
        }
        if "“”„‘’".contains(unquoted.first ?? " ") { return "\(label) has typographic quotes" }
        guard isSetting || name == "DAEMON_ARGS" else { return nil }
        if EnvironmentFile.hasComment(" " + unquoted) {
            return "systemd reads the # comment after \(label) as part of the value: move it above"
        }
        if quoted != nil, !unquoted.isEmpty { return "text follows the closing quote of \(label)" }
        if hasSecondSetting { return "\(label) shares its line with a setting" }
        if isSetting, "\"';".contains(unquoted.last ?? " ") || unquoted.contains(" ;") {
            return "\(label) has a stray quote or semicolon: remove it, or quote the whole value"
        }
        let isSecret = label.contains("SECRET") || label.contains("PASSWORD")
        let marks =
            isSecret && !"$`".contains(value.first ?? " ")
            ? ["${", "$("] : ["$", "`", "%H", "%S/"]
        let expands = marks.contains { source.replacing("\\$", with: "").contains($0 as String) }
        if expands, source.trimmed.first != "'" {
            return "systemd does not expand \(label): write the result, or single-quote a literal"
        }
        let isPadded = [value.first, value.last].contains { $0?.isWhitespace == true && $0 != " " }
        return isPadded ? "\(label) begins or ends with a line break, tab or no-break space" : nil
    }
}

extension StringProtocol {
    /// The string without leading and trailing whitespace or byte-order marks.
    var trimmed: SubSequence {
        let isBlank: (Character) -> Bool = { $0.isWhitespace || $0 == "\u{feff}" }
        let start = drop(while: isBlank)
        return start.lastIndex { !isBlank($0) }.map { start[...$0] } ?? start
    }
}
