// EnvironmentFile.swift: files of variables, as systemd's EnvironmentFile= and shells read them.
// Belongs here: their syntax. Never here: which files there are (LocalMember.swift, Init/).
// Source: systemd.exec(5), and systemd's src/basic/env-file.c. Nothing is expanded.

internal import Settings

enum EnvironmentFile {
    /// The right side of an assignment.
    private struct Value {
        let text: Substring
        private(set) var isQuoted = false
        /// The value that the variable gets.
        private(set) var content: String
        /// The text after the closing quote, or all of it without quotes; nil if the quote does not end.
        private(set) var unquoted: Substring?

        init(_ text: Substring) {
            (self.text, content, unquoted) = (text, String(text), text)
            guard let quote = text.first, "\"'".contains(quote) else { return }
            (isQuoted, unquoted) = (true, nil)
            var (inside, rest) = ("", text.dropFirst())
            while let character = rest.popFirst() {
                if character == quote {
                    unquoted = rest
                    if rest.isEmpty { content = inside }
                    return
                } else if character == "\\", quote == "\"", let next = rest.popFirst() {
                    if !"\"\\`$\n".contains(next) { inside.append(character) }
                    if next != "\n" { inside.append(next) }
                } else {
                    inside.append(character)
                }
            }
        }
    }

    /// The text of a file, with Unix line ends and without a byte-order mark.
    static func text(at path: String) throws(ConfigurationError) -> String {
        let text = String(decoding: try ConfigurationFile.readBytes(path), as: UTF8.self)
        return String(
            text.trimmingPrefix("\u{feff}").map {
                $0 == "\r\n" || $0 == "\r" ? "\n" : $0
            })
    }

    /// Parses the variables; the last assignment of a name wins.
    static func variables(in text: String) -> [String: String] {
        Dictionary(assignments(in: text).map { ($0.name, $0.value.content) }) { $1 }
    }

    /// The `ETCD_` variables with a comment after their value, which systemd reads as part of it, even after quotes.
    static func variablesWithComments(in text: String) -> [String] {
        assignments(in: text).filter { name, value in
            name.hasPrefix("ETCD_") && hasComment(" " + (value.unquoted ?? ""))
        }.map(\.name)
    }

    /// Describes the `ETCD_` lines without an equals sign, and the values with misplaced or typographic quotes.
    static func malformedLines(in text: String) -> [String] {
        logicalLines(in: text).compactMap { line -> String? in
            guard let (name, value) = assignment(line) else {
                let name = line.trimmed.prefix { $0 == "_" || $0.isUppercase }
                return name.hasPrefix("ETCD_") ? "\(name) has no =" : nil
            }
            guard let first = value.text.first else { return nil }
            if "“”„‘’".contains(first) { return "\(name) has typographic quotes" }
            guard value.isQuoted else { return nil }
            guard value.unquoted != nil else {
                return "the quote of \(name) does not end on its line"
            }
            let isAcceptable =
                value.text.last == first || value.text.contains("#") || !name.hasPrefix("ETCD_")
            return isAcceptable ? nil : "text follows the closing quote of \(name)"
        }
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

    private static func hasComment(_ value: String) -> Bool {
        [" #", "\t#", "# "].contains { (mark: String) in value.contains(mark) }
    }

    private static func assignments(in text: String) -> [(name: String, value: Value)] {
        logicalLines(in: text).compactMap(assignment)
    }

    /// The lines that are not comments, with continued lines joined.
    private static func logicalLines(in text: String) -> [Substring] {
        var joined: [Substring] = []
        for line in lines(in: text) {
            if joined.last?.last == "\\" {
                joined.append(joined.removeLast().dropLast() + line)
            } else if !line.trimmed.isEmpty, !isComment(line) {
                joined.append(line)
            }
        }
        return joined
    }

    /// Splits text at its line ends, except for those in a quoted value.
    private static func lines(in text: String) -> [Substring] {
        var (lines, rest) = ([Substring](), text[...])
        repeat {
            let line = quotedAssignment(atStartOf: rest) ?? firstLine(of: rest)
            lines.append(line)
            rest = rest[line.endIndex...]
        } while rest.popFirst() != nil
        return lines
    }

    /// All lines of an assignment whose value is in quotes; nil for anything else.
    ///
    /// A quote that encloses a comment or another setting was probably left open by mistake, and a CR would become part
    /// of the value. These also return nil, so that `malformedLines` reports them.
    private static func quotedAssignment(atStartOf text: Substring) -> Substring? {
        guard !isComment(firstLine(of: text)), let equals = firstLine(of: text).firstIndex(of: "=")
        else { return nil }
        let value = Value(text[equals...].dropFirst().drop { $0 == " " || $0 == "\t" })
        guard value.isQuoted, let tail = value.unquoted.map(firstLine), tail.trimmed.isEmpty else {
            return nil
        }
        let all = text[..<tail.endIndex]
        let isMistake = all.split(separator: "\n").dropFirst().contains {
            isComment($0) || $0.contains("ETCD_")
        }
        return isMistake || all.utf8.contains(UInt8(ascii: "\r")) ? nil : all
    }

    private static func firstLine(of text: Substring) -> Substring {
        text.prefix { $0 != "\n" && $0 != "\r\n" && $0 != "\r" }
    }

    private static func isComment(_ line: Substring) -> Bool {
        ["#", ";"].contains(line.trimmed.first)
    }

    /// Whether a line other than a comment ends in a backslash and CRLF, of which systemd skips only the CR.
    static func continuesLineWithCRLF(_ text: String) -> Bool {
        lines(in: text).contains { line in
            line.last == "\\" && text[line.endIndex...].first == "\r\n"
                && (!isComment(line) || text[..<line.startIndex].hasSuffix("\\\n"))
        }
    }

    /// The numbers of the lines whose `ETCD_` assignment systemd ignores, because of `export` or a byte-order mark.
    static func linesThatSystemdIgnores(in bytes: [UInt8]) -> [Int] {
        bytes.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false).enumerated()
            .compactMap { index, bytes in
                let line = String(decoding: bytes, as: UTF8.self).drop(while: \.isWhitespace)
                let isSetting = assignment(line)?.name.hasPrefix("ETCD_") ?? false
                return isSetting && !line.hasPrefix("ETCD_") ? index + 1 : nil
            }
    }

    /// Returns `text` with every assignment of `name` set to `value`.
    static func setting(_ name: String, to value: String, in text: String) -> String {
        lines(in: text).map { line in
            assignment(line)?.name == name ? line.prefix { $0 != "=" } + "=" + value : String(line)
        }.joined(separator: "\n")
    }

    private static func assignment(_ line: Substring) -> (name: String, value: Value)? {
        guard let equals = line.firstIndex(of: "=") else { return nil }
        let name = line[..<equals].trimmed.trimmingPrefix("export ").trimmed
        return (String(name), Value(line[equals...].dropFirst().trimmed))
    }
}

extension StringProtocol {
    /// The string without leading and trailing whitespace or byte-order marks.
    var trimmed: SubSequence {
        let isBlank = { (character: Character) in character.isWhitespace || character == "\u{feff}"
        }
        let start = drop(while: isBlank)
        return start.lastIndex { !isBlank($0) }.map { start[...$0] } ?? start
    }
}
