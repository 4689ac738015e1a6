// EnvironmentStatement.swift: splits an environment file as systemd does.
// Belongs here: lines, quotes and escapes. Never here: which of them are mistakes (EnvironmentFile.swift).
// Source: systemd.exec(5), and systemd's src/basic/env-file.c. Nothing is expanded.

/// An assignment, which may span lines, or any other line that is not blank.
struct EnvironmentStatement {
    typealias Scalars = Substring.UnicodeScalarView

    /// The text before the equals sign, or the whole line if it assigns nothing.
    let key: Substring
    /// The text after the equals sign; nil if the line assigns nothing.
    private(set) var source: Substring?
    /// The content of the value's leading quotes; nil if there are none.
    private(set) var quoted: String?
    /// The rest of the value, in which quotes are ordinary characters.
    private(set) var unquoted = ""
    private(set) var hasOpenQuote = false

    var value: String { (quoted ?? "") + unquoted }

    static func all(in text: String) -> [EnvironmentStatement] {
        var rest = text[...].unicodeScalars
        var all = [EnvironmentStatement]()
        while true {
            rest = rest.drop { isBlank($0) || isLineEnd($0) }
            if rest.isEmpty { return all }
            all.append(EnvironmentStatement(consuming: &rest))
        }
    }

    static func isBlank(_ scalar: Unicode.Scalar) -> Bool { scalar == " " || scalar == "\t" }
    static func isLineEnd(_ scalar: Unicode.Scalar) -> Bool { scalar == "\n" || scalar == "\r" }
    static func isComment(_ line: Scalars) -> Bool {
        ["#", ";"].contains(line.drop(while: isBlank).first)
    }

    private init(consuming rest: inout Scalars) {
        let line = rest.prefix { !Self.isLineEnd($0) }
        guard !Self.isComment(line), let equals = line.dropFirst().firstIndex(of: "=") else {
            key = Substring(line)
            rest = rest[line.endIndex...]
            return
        }
        key = Substring(line[..<equals])
        let start = rest[equals...].dropFirst()
        rest = start.drop(while: Self.isBlank)
        while rest.first == "\"" || rest.first == "'" {
            readQuote(&rest)
            rest = rest.drop(while: Self.isBlank)
        }
        readUnquoted(&rest)
        source = Substring(start[..<rest.startIndex])
    }

    private mutating func readQuote(_ rest: inout Scalars) {
        let quote = rest.removeFirst()
        quoted = quoted ?? ""
        while var scalar = rest.popFirst() {
            if scalar == quote { return }
            if scalar == "\\", quote == "\"", let escaped = rest.popFirst() {
                if escaped == "\n" { continue }
                if !"\"\\`$".unicodeScalars.contains(escaped) { quoted? += "\\" }
                scalar = escaped
            }
            quoted?.unicodeScalars.append(scalar)
        }
        hasOpenQuote = true
    }

    private mutating func readUnquoted(_ rest: inout Scalars) {
        var trailingBlanks = 0
        while let first = rest.first, !Self.isLineEnd(first) {
            trailingBlanks = Self.isBlank(first) ? trailingBlanks + 1 : 0
            if first == "\\" { rest = rest.dropFirst() }
            guard let scalar = rest.popFirst(), !Self.isLineEnd(scalar) else { continue }
            unquoted.unicodeScalars.append(scalar)
        }
        unquoted.unicodeScalars.removeLast(trailingBlanks)
    }
}
