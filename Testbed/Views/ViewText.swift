// ViewText.swift: reads the keys and values that a program prints, in the formats that a short driver would use.
// Belongs here: the formats, and when two values count as equal. Never here: judging them (ViewChecker.swift).

import Etcd

/// Stands for a value, which the testbed need not keep.
///
/// Values are equal if they differ only in the white space around them, or in the layout of their JSON.
struct Fingerprint: Hashable {
    static let empty = Fingerprint([])

    private let hash: Int

    init(_ bytes: [UInt8]) {
        if let json = ViewText.json(bytes) {
            self.init(json: json)
        } else {
            let text = String(decoding: ViewText.trimmed(bytes[...]), as: UTF8.self)
            self.init(hash: text.hashValue)
        }
    }

    init(json: JSONValue) {
        switch json {
        case .text(let text): self.init(Array(text.utf8))
        case .number(let text): self.init(hash: text.hashValue)
        case .boolean(let value): self.init(hash: value.hashValue)
        case .null: self.init(hash: 0)
        case .list(let list): self.init(hash: list.map { Self(json: $0) }.hashValue)
        case .object(let members): self.init(hash: members.mapValues { Self(json: $0) }.hashValue)
        }
    }

    private init(hash: Int) { self.hash = hash }
}

extension JSONValue {
    fileprivate var recordKey: JSONValue? { self["key"] ?? self["Key"] }
    fileprivate var recordValue: JSONValue? { self["value"] ?? self["Value"] }
}

struct ViewText {
    /// The values that the text may mean for each key.
    private(set) var entries: [Bytes: Set<Fingerprint>] = [:]
    private let resolve: ([UInt8]) -> Bytes?

    private static let keyBytesMax = 1024
    private static let separators = [" -> ", " => ", " = ", ": ", "=", ":", ",", "\t", " "].map {
        Array($0.utf8)
    }

    /// - Parameter resolve: returns the store's key for a printed name; other names are skipped.
    init(_ bytes: [UInt8], resolve: @escaping ([UInt8]) -> Bytes?) {
        self.resolve = resolve
        let text = Self.trimmed(bytes.starts(with: "\u{FEFF}".utf8) ? bytes[3...] : bytes[...])
        let lines = text.split(separator: UInt8(ascii: "\n"))
        if let json = Self.json(Array(text)) {
            add(json)
        } else if lines.first.flatMap({ Self.json(Array($0)) })?.recordKey != nil {
            for json in lines.compactMap({ Self.json(Array($0)) }) { add(json) }
        } else if text.first.map("{[(".utf8.contains) == true {
            addLiterals(in: text)
        }
        if entries.isEmpty { add(lines: lines) }
    }

    static func json(_ bytes: [UInt8]) -> JSONValue? {
        do { return try JSONValue(bytes) } catch { return nil }
    }

    static func trimmed(_ bytes: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
        var rest = bytes.drop(while: " \t\r\n".utf8.contains)
        while rest.last.map(" \t\r\n".utf8.contains) == true { rest.removeLast() }
        return rest
    }

    private func key(named name: [UInt8]) -> Bytes? {
        resolve(name) ?? Base64.decode(name).flatMap(resolve)
    }

    private static func meanings(of value: [UInt8]) -> Set<Fingerprint> {
        Set([value, Base64.decode(value) ?? value].map { Fingerprint($0) })
    }

    // MARK: JSON

    /// Accepts objects by key, records with `key` and `value`, pairs, and any lists or objects around them.
    private mutating func add(_ json: JSONValue) {
        switch json {
        case .object(let members):
            if let name = json.recordKey?.text, add(name, json.recordValue ?? .null) { return }
            for (name, value) in members where !add(name, value) && value.text == nil { add(value) }
        case .list(let list):
            if list.count == 2, let name = list[0].text,
                list[1].text.flatMap({ key(named: Array($0.utf8)) }) == nil, add(name, list[1])
            {
                return
            }
            for element in list { add(element) }
        case .text(let name): _ = add(name, .null)
        default: break
        }
    }

    /// Returns whether the name is a key.
    private mutating func add(_ name: String, _ value: JSONValue) -> Bool {
        guard let key = key(named: Array(name.utf8)) else { return false }
        // A cache may keep the whole record, which lacks the field if the value is empty.
        let stored = value.recordValue ?? (value.recordKey == nil ? value : .null)
        var meanings: Set = [Fingerprint(json: value), Fingerprint(json: stored)]
        if stored == .null { meanings.insert(.empty) }
        if let text = stored.text { meanings.formUnion(Self.meanings(of: Array(text.utf8))) }
        entries[key] = meanings
        return true
    }

    // MARK: Python

    /// Reads what Python prints for a dictionary or for pairs: each key's literal, and then that of its value.
    private mutating func addLiterals(in text: ArraySlice<UInt8>) {
        var rest = text
        while let name = Self.nextLiteral(in: &rest) {
            guard let key = key(named: name) else { continue }
            entries[key] = Self.meanings(of: Self.nextLiteral(in: &rest) ?? [])
        }
    }

    private static func nextLiteral(in text: inout ArraySlice<UInt8>) -> [UInt8]? {
        text = text.drop { !"'\"".utf8.contains($0) }
        guard let quote = text.popFirst() else { return nil }
        var literal: [UInt8] = []
        while var byte = text.popFirst(), byte != quote {
            if byte == UInt8(ascii: "\\"), let escaped = text.popFirst() {
                switch Unicode.Scalar(escaped) {
                case "n": byte = UInt8(ascii: "\n")
                case "r": byte = UInt8(ascii: "\r")
                case "t": byte = UInt8(ascii: "\t")
                case "x":
                    byte = UInt8(String(decoding: text.prefix(2), as: UTF8.self), radix: 16) ?? 0
                    text = text.dropFirst(2)
                default: byte = escaped
                }
            }
            literal.append(byte)
        }
        return literal
    }

    // MARK: lines

    /// A value follows its key on the same line, and may continue up to the next key, as in etcdctl's output.
    private mutating func add(lines: [ArraySlice<UInt8>]) {
        var found: [(key: Bytes, lines: [ArraySlice<UInt8>])] = []
        for line in lines {
            if let (key, value) = split(Self.trimmed(line)) {
                found.append((key, [value]))
            } else if !found.isEmpty {
                found[found.count - 1].lines.append(line)
            }
        }
        for (key, lines) in found {
            let whole = Array(lines.joined(separator: "\n".utf8))
            var meanings = Self.meanings(of: whole)
            if lines.count > 1 { meanings.formUnion(Self.meanings(of: Array(lines[0]))) }
            if var quoted = Self.quoted(lines[0]), let literal = Self.nextLiteral(in: &quoted) {
                meanings.insert(Fingerprint(literal))
            }
            entries[key] = meanings
        }
    }

    /// The text, if it begins with a literal of Python.
    private static func quoted(_ text: ArraySlice<UInt8>) -> ArraySlice<UInt8>? {
        ["'", "b'", "b\""].contains { text.starts(with: $0.utf8) } ? text : nil
    }

    /// The longest key at the start of a line, and what follows its separator.
    private func split(_ line: ArraySlice<UInt8>) -> (Bytes, ArraySlice<UInt8>)? {
        func value(in rest: ArraySlice<UInt8>) -> ArraySlice<UInt8>? {
            // An empty value has lost the separator's space with the end of its line.
            if rest.isEmpty || Self.separators.contains(Array(rest) + Array(" ".utf8)) { return [] }
            return Self.separators.first { rest.starts(with: $0) }.map { rest.dropFirst($0.count) }
        }
        if var rest = Self.quoted(line), let name = Self.nextLiteral(in: &rest) {
            return key(named: name).map { ($0, value(in: rest) ?? rest) }
        }
        for length in (0...min(line.count, Self.keyBytesMax)).reversed() where length > 0 {
            if let value = value(in: line.dropFirst(length)),
                let key = key(named: Array(line.prefix(length)))
            {
                return (key, value)
            }
        }
        return nil
    }
}
