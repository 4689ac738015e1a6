// ConfigurationFile.swift: reads --config-file and flattens its YAML to settings.
// Belongs here: turning bytes into keys and strings. Never here: parsing values (Flag.swift), precedence
// (Configuration+Load.swift).
// Source: the keys of etcd.conf.yml.sample; etcd 3.5.16, observed: keys are case-insensitive, and among variants of a
// key the last non-null one in byte order wins. etcd reads durations as nanoseconds; Martlet also accepts "5s".

import Glibc

/// A configuration file as a flat list of keys and string values.
package struct ConfigurationFile {
    /// Larger than any real configuration file, yet small enough to read into memory.
    static let bytesMax = 1 << 20

    struct Item {
        /// The path of keys, joined with dots.
        let key: String
        let text: String
    }

    private(set) var items: [Item] = []
    private let path: String

    init(yaml: String, path: String) throws(ConfigurationError) {
        self.path = path
        let root: YAML?
        do throws(YAML.Problem) {
            root = try YAML.first(of: yaml)
        } catch {
            throw .file(path: path, problem: "not valid YAML: \(error)")
        }
        switch root {
        case nil, .word(_, isNull: true): break
        case .mapping(let members): try flatten(members, under: "")
        case .list, .word:
            throw .file(path: path, problem: "the top level must be a mapping of keys to values")
        }
    }

    private mutating func flatten(
        _ members: [(key: YAML, value: YAML)], under prefix: String
    ) throws(ConfigurationError) {
        for (word, value) in try inOrder(members) {
            let key = prefix + word
            switch value {
            case .word(_, isNull: true): continue
            case .word(let text, _): items.append(Item(key: key, text: text))
            case .list(let list):
                let words = list.compactMap(\.text)
                guard words.count == list.count else {
                    throw .file(path: path, problem: "\(key) must be a list of strings")
                }
                items.append(Item(key: key, text: words.joined(separator: ",")))
            case .mapping(let section) where prefix.isEmpty:
                try flatten(section, under: "\(key).")
            case .mapping:
                throw .file(path: path, problem: "\(key) must be a single value")
            }
        }
    }

    /// A mapping's entries in the order in which they are applied: merged (`<<`) entries first, then its own by key.
    private func inOrder(
        _ members: [(key: YAML, value: YAML)]
    ) throws(ConfigurationError) -> [(key: String, value: YAML)] {
        var merged: [(key: String, value: YAML)] = []
        var own: [(key: String, value: YAML)] = []
        for (key, value) in members {
            guard let word = key.text else {
                throw .file(path: path, problem: "a key is not a string")
            }
            if word == "<<", case .mapping(let other) = value {
                merged += try inOrder(other)
            } else {
                own.append((word, value))
            }
        }
        return merged
            + own.sorted { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) }
    }

    /// Converts an item's YAML value to the syntax that the flag's parser expects.
    static func flagText(_ item: Item, for flag: Flag) -> String {
        if flag.value.isBoolean {
            switch item.text.lowercased() {
            case "yes", "on", "y": return "true"
            case "no", "off", "n": return "false"
            default: return item.text
            }
        }
        // As in etcd, empty means the default; otherwise an empty list of hosts or origins would reject all clients.
        let isWord = ["word", "version"].contains(flag.value.placeholder)
        if item.text.isEmpty, isWord || flag.value.placeholder == FlagValue.listPlaceholder {
            return flag.defaultText
        }
        if flag.value.placeholder == FlagValue.durationPlaceholder, Int64(item.text) != nil {
            return "\(item.text)ns"
        }
        // etcd converts YAML to JSON, where integers may have an exponent, such as 5e9.
        if ["number", "bytes"].contains(flag.value.placeholder), Int64(item.text) == nil,
            let number = Double(item.text).flatMap({ Int64(exactly: $0) })
        {
            return "\(number)"
        }
        return item.text
    }

    /// Reads the text of a whole file of at most ``bytesMax`` bytes.
    package static func read(_ path: String) throws(ConfigurationError) -> String {
        guard let text = decoded(try readBytes(path)) else {
            throw .file(path: path, problem: "neither UTF-8 text nor UTF-16 with a byte-order mark")
        }
        return text
    }

    /// Like `read`, but returns nil if the file does not exist.
    static func readIfPresent(_ path: String) throws(ConfigurationError) -> String? {
        guard access(path, F_OK) == 0 || errno != ENOENT else { return nil }
        return try read(path)
    }

    /// Decodes UTF-8, or UTF-16 with a byte-order mark, and strips the mark; nil if the bytes are invalid.
    static func decoded(_ bytes: [UInt8]) -> String? {
        func units(high: Int, low: Int) -> [UInt16]? {
            guard bytes.count.isMultiple(of: 2) else { return nil }
            return stride(from: 2, to: bytes.count, by: 2).map {
                UInt16(bytes[$0 + high]) << 8 | UInt16(bytes[$0 + low])
            }
        }
        if bytes.starts(with: [0xFF, 0xFE]) {
            return units(high: 1, low: 0).flatMap { String(validating: $0, as: UTF16.self) }
        }
        if bytes.starts(with: [0xFE, 0xFF]) {
            return units(high: 0, low: 1).flatMap { String(validating: $0, as: UTF16.self) }
        }
        let start = bytes.starts(with: [0xEF, 0xBB, 0xBF]) ? 3 : 0
        return String(validating: bytes[start...], as: UTF8.self)
    }

    /// Reads a whole file of at most ``bytesMax`` bytes.
    package static func readBytes(_ path: String) throws(ConfigurationError) -> [UInt8] {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else {
            throw .file(path: path, problem: String(cString: strerror(errno)))
        }
        defer { close(descriptor) }
        var bytes: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 64 << 10)
        while true {
            let count = Glibc.read(descriptor, &buffer, buffer.count)
            if count < 0, errno == EINTR { continue }
            guard count >= 0 else {
                throw .file(path: path, problem: String(cString: strerror(errno)))
            }
            if count == 0 { break }
            bytes += buffer[..<count]
            guard bytes.count <= bytesMax else {
                throw .file(path: path, problem: "larger than \(bytesMax) bytes")
            }
        }
        return bytes
    }
}
