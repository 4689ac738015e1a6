// YAML.swift: parses YAML text into a tree of values.
// Belongs here: syntax. Never here: the meaning of values (ConfigurationFile.swift, Rotation.swift).
// Source: etcd 3.5.16, observed: the last of duplicate keys wins, and only the first document is read.

internal import CYAML

enum YAML {
    case word(String, isNull: Bool)
    case list([YAML])
    /// For duplicate keys, only the last value is kept.
    case mapping([(key: YAML, value: YAML)])

    /// A syntax error, or a violated limit such as the nesting depth.
    struct Problem: Error, CustomStringConvertible {
        let description: String
    }

    /// Parses the first document of a text; nil if there is none.
    ///
    /// - Parameter isOnly: whether a second document is an error.
    static func first(of text: String, isOnly: Bool = false) throws(Problem) -> YAML? {
        // Allocated on the heap, because the parser holds pointers to itself.
        let parser = UnsafeMutablePointer<yaml_parser_t>.allocate(capacity: 1)
        defer { parser.deallocate() }
        guard yaml_parser_initialize(parser) == 1 else {
            throw Problem(description: "out of memory")
        }
        defer { yaml_parser_delete(parser) }
        var text = text
        let result = text.withUTF8 { bytes -> Result<YAML?, Problem> in
            guard let start = bytes.baseAddress else { return .success(nil) }
            yaml_parser_set_encoding(parser, YAML_UTF8_ENCODING)
            yaml_parser_set_input_string(parser, start, bytes.count)
            return Result { () throws(Problem) in
                var reader = YAMLReader(parser: parser, bytes: bytes)
                return try reader.document(isOnly: isOnly)
            }
        }
        return try result.get()
    }

    /// The text of a scalar; nil for a list or a mapping.
    var text: String? {
        guard case .word(let text, _) = self else { return nil }
        return text
    }

    subscript(key: String) -> YAML? {
        guard case .mapping(let members) = self else { return nil }
        return members.first { $0.key.text == key }?.value
    }
}

/// Builds values from libyaml's events.
private struct YAMLReader {
    private enum Event {
        case word(YAML, anchor: String?)
        case list(anchor: String?)
        case mapping(anchor: String?)
        case alias(String)
        /// The end of a list or a mapping.
        case end
        /// A stream or document boundary; `isLast` marks the end of the stream.
        case other(isLast: Bool)
    }

    /// A value and its nesting depth.
    private typealias Tree = (value: YAML, height: Int)

    private let parser: UnsafeMutablePointer<yaml_parser_t>
    /// The input, which outlives the reader.
    private let bytes: UnsafeBufferPointer<UInt8>
    private var anchors: [String: Tree] = [:]
    /// The position of the last event, or of the error.
    private var mark = yaml_mark_t()

    /// Limits nesting, because libyaml's time per token grows with the depth, and freeing a value is recursive.
    private static let heightMax = 100

    init(parser: UnsafeMutablePointer<yaml_parser_t>, bytes: UnsafeBufferPointer<UInt8>) {
        self.parser = parser
        self.bytes = bytes
    }

    mutating func document(isOnly: Bool) throws(YAML.Problem) -> YAML? {
        while true {
            let event = try next()
            if case .other(let isLast) = event {
                guard !isLast else { return nil }
                continue
            }
            let value = try tree(event, depth: 0).value
            // Skip the end of the document; if it is the only one, the end of the stream follows.
            _ = try next()
            if isOnly, case .other(isLast: false) = try next() {
                throw problem("unexpected second document")
            }
            return value
        }
    }

    private mutating func tree(_ event: Event, depth: Int) throws(YAML.Problem) -> Tree {
        switch event {
        case .word(let word, let anchor):
            return named(anchor, (word, 0))
        case .alias(let name):
            guard let tree = anchors[name] else { throw problem("undefined anchor &\(name)") }
            return tree
        case .list(let anchor):
            var items: [YAML] = []
            var height: Int = 0
            while let item = try child(depth: depth) {
                items.append(item.value)
                height = max(height, item.height)
            }
            return named(anchor, (.list(items), try checkedIncrement(height)))
        case .mapping(let anchor):
            var members: [(key: YAML, value: YAML)] = []
            var height: Int = 0
            var indexesByKey: [String: Int] = [:]
            while let key = try child(depth: depth), let value = try child(depth: depth) {
                height = max(height, key.height, value.height)
                if let text = key.value.text, let index = indexesByKey[text] {
                    members[index].value = value.value
                } else {
                    if let text = key.value.text { indexesByKey[text] = members.count }
                    members.append((key.value, value.value))
                }
            }
            return named(anchor, (.mapping(members), try checkedIncrement(height)))
        case .end, .other:
            preconditionFailure("libyaml sent an end event without a start event")
        }
    }

    /// The next value of a list or a mapping; nil at its end.
    private mutating func child(depth: Int) throws(YAML.Problem) -> Tree? {
        let event = try next()
        if case .end = event { return nil }
        return try tree(event, depth: try checkedIncrement(depth))
    }

    private func checkedIncrement(_ height: Int) throws(YAML.Problem) -> Int {
        guard height < Self.heightMax else {
            throw problem("lists or mappings are nested more than \(Self.heightMax) levels deep")
        }
        return height + 1
    }

    private mutating func named(_ anchor: String?, _ tree: Tree) -> Tree {
        if let anchor { anchors[anchor] = tree }
        return tree
    }

    private mutating func next() throws(YAML.Problem) -> Event {
        var event = yaml_event_t()
        guard yaml_parser_parse(parser, &event) == 1 else {
            throw parserProblem()
        }
        defer { yaml_event_delete(&event) }
        mark = event.start_mark
        switch event.type {
        case YAML_SCALAR_EVENT:
            let scalar = event.data.scalar
            let bytes = UnsafeBufferPointer(start: scalar.value, count: scalar.length)
            let text = String(decoding: bytes, as: UTF8.self)
            let isNull = scalar.plain_implicit != 0 && Self.nulls.contains(text)
            return .word(.word(text, isNull: isNull), anchor: name(scalar.anchor))
        case YAML_SEQUENCE_START_EVENT:
            return .list(anchor: name(event.data.sequence_start.anchor))
        case YAML_MAPPING_START_EVENT:
            return .mapping(anchor: name(event.data.mapping_start.anchor))
        case YAML_ALIAS_EVENT: return .alias(name(event.data.alias.anchor) ?? "")
        case YAML_SEQUENCE_END_EVENT, YAML_MAPPING_END_EVENT: return .end
        default: return .other(isLast: event.type == YAML_STREAM_END_EVENT)
        }
    }

    private static let nulls = ["", "~", "null", "Null", "NULL"]

    private func name(_ anchor: UnsafeMutablePointer<yaml_char_t>?) -> String? {
        anchor.map { String(cString: $0) }
    }

    /// Converts libyaml's error state into a `Problem`.
    private mutating func parserProblem() -> YAML.Problem {
        let parser = parser.pointee
        var text = parser.problem.map { String(cString: $0) } ?? "out of memory"
        mark = parser.problem_mark
        if parser.error == YAML_READER_ERROR {
            let before = bytes.prefix(parser.problem_offset)
            mark.line = before.count { $0 == 0x0A }
            mark.column = before.reversed().prefix { $0 != 0x0A }.count
        } else if let context = parser.context, parser.context_mark.line != mark.line {
            // The context's line is usually the cause: an unclosed quote is only detected at the end of the text.
            let line = parser.context_mark.line + 1
            text += " \(String(cString: context)), which begins in line \(line)"
        }
        return problem(text)
    }

    private func problem(_ text: String) -> YAML.Problem {
        YAML.Problem(description: "line \(mark.line + 1), column \(mark.column + 1): \(text)")
    }
}
