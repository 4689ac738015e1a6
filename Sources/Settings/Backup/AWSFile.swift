// AWSFile.swift: the syntax of the shared AWS config and credentials files.
// Belongs here: sections, settings and nested blocks. Never here: what a setting means (AWSSettings.swift).
// Source: botocore's configloader. Unlike botocore, this accepts a byte order mark, repeated names and uneven
// indentation, and an invalid line counts only in a section that is used.

/// A parsed config or credentials file.
struct AWSFile {
    /// The settings under one header.
    struct Section {
        /// The words between the brackets, without quotes.
        let header: [String]
        /// Keyed by lowercase name; a nested setting has a name such as `s3.addressing_style`.
        var settings: [String: String] = [:]
        /// The number of the first line that could not be parsed.
        var invalidLine: Int?
    }

    let path: String
    /// The first section has no header, and stands for the lines before any header.
    private var sections = [Section(header: [])]

    init(path: String, text: String) {
        self.path = path
        var current = 0
        var last: (name: String, indent: Int)?
        let lines = text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
        for (number, raw) in zip(1..., lines) {
            let line = Self.trimmed(raw.drop { $0 == "\u{feff}" })
            guard let first = line.first, first != "#", first != ";" else { continue }
            let indent = raw.prefix(while: \.isWhitespace).count
            let parent = last.flatMap { indent > $0.indent ? $0.name : nil }
            let parentValue = parent.flatMap { sections[current].settings[$0] } ?? ""
            // The arguments of a command can look like a setting or a header.
            let isArgument = parent == "credential_process" && !parentValue.isEmpty
            if first == "[", !isArgument {
                let header = Self.words(of: line.dropFirst().prefix { $0 != "]" })
                current = sections.firstIndex { $0.header == header } ?? sections.count
                if current == sections.count { sections.append(Section(header: header)) }
                last = nil
                continue
            }
            if let parent, !parentValue.isEmpty, isArgument || !Self.startsWithName(line) {
                sections[current].settings[parent] = "\(parentValue) \(line)"
            } else if current == 0 || Self.setting(line) == nil {
                sections[current].invalidLine = sections[current].invalidLine ?? number
            } else if let (name, value) = Self.setting(line) {
                if let parent, parentValue.isEmpty {
                    sections[current].settings["\(parent).\(name)"] = value
                } else {
                    sections[current].settings[name] = value
                    last = (name, indent)
                }
            }
        }
    }

    /// The settings of the last section that has one of the headers, with those that it inherits from `[DEFAULT]`.
    func section(_ headers: [[String]]) throws(ConfigurationError) -> [String: String]? {
        let chosen = sections.last { headers.contains($0.header) }
        let inherited = chosen == nil ? nil : sections.first { $0.header == ["DEFAULT"] }
        if let line = sections[0].invalidLine ?? chosen?.invalidLine ?? inherited?.invalidLine {
            // The line is not quoted, because it may hold a secret.
            throw .file(path: path, problem: "line \(line) is not NAME = VALUE within a [section]")
        }
        return chosen.map { Self.merged($0.settings, over: inherited?.settings ?? [:]) }
    }

    /// Merges two sections; a nested block in `upper` replaces the whole block in `lower`.
    static func merged(_ upper: [String: String], over lower: [String: String]) -> [String: String]
    {
        upper.merging(lower.filter { upper[String($0.key.prefix { $0 != "." })] == nil }) {
            value, _ in value
        }
    }

    static func trimmed(_ text: Substring) -> String {
        String(text.drop(while: \.isWhitespace).reversed().drop(while: \.isWhitespace).reversed())
    }

    private static func setting(_ line: String) -> (name: String, value: String)? {
        let name = line.prefix { $0 != "=" && $0 != ":" }
        guard !name.isEmpty, name.count < line.count else { return nil }
        let value = trimmed(line.dropFirst(name.count + 1))
        // In "endpoint_url http://host", the colon is not a delimiter.
        guard !trimmed(name).contains(where: \.isWhitespace) else { return nil }
        return (trimmed(name).lowercased(), value)
    }

    /// Whether an indented line is a setting, rather than the continuation of a value.
    private static func startsWithName(_ line: String) -> Bool {
        let name = line.prefix { $0.isLowercase || $0.isNumber || $0 == "_" }
        return line.dropFirst(name.count).drop(while: \.isWhitespace).first == "="
    }

    /// Splits a header at whitespace outside quotes.
    private static func words(of header: Substring) -> [String] {
        var words = [""]
        var quote: Character?
        for character in header {
            if character == quote {
                quote = nil
            } else if quote == nil, character == "\"" || character == "'" {
                quote = character
            } else if quote == nil, character.isWhitespace {
                words.append("")
            } else {
                words[words.count - 1].append(character)
            }
        }
        return words.filter { !$0.isEmpty }
    }
}
