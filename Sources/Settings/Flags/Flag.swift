// Flag.swift: one entry of the flag table: a setting's names, default, parser and level of support.
// Belongs here: the types of the table, and shared parsers. Never here: the entries (FlagTable*.swift).

internal import Etcd

/// One setting, and how Martlet handles it.
package struct Flag: Sendable {
    /// The heading under which `--help` shows a flag.
    package enum Group: String, Sendable, CaseIterable {
        case member = "Member"
        case cluster = "Cluster"
        case security = "Security"
        case limits = "Limits and compaction"
        case service = "Protocols and metrics"
        case logging = "Logging"
        case integrity = "Integrity and storage"
        case backup = "Backups"
        case standby = "Standby"
        case auth = "Authentication"
        case unsafe = "Unsafe"
        case other = "Other etcd flags"
    }

    /// The degree to which Martlet supports a flag.
    package enum Support: Sendable, Equatable {
        /// The flag works as in etcd, or as its help text says.
        case implemented
        /// The value is validated and then ignored, for the given reason.
        case withoutEffect(String)
        /// A non-default value makes a first start fail for the given reason.
        ///
        /// Ignoring the value would bootstrap a new cluster where clients expect another. A member that already has
        /// data logs a warning and, as in etcd, stays in its cluster.
        case refused(String)
    }

    package let name: String
    /// The path of the key in a configuration file; nil where etcd has none.
    let key: String?
    package let defaultText: String
    package let group: Group
    package let support: Support
    package let help: String
    /// Names in older etcd releases; they still work, with a warning.
    package let formerNames: [String]
    package let value: FlagValue

    init(
        _ name: String, key: String? = "", default defaultText: String, group: Group,
        support: Support, former formerNames: [String] = [], value: FlagValue,
        help: String
    ) {
        self.name = name
        self.key = key == "" ? name : key
        self.defaultText = defaultText
        self.group = group
        self.support = support
        self.help = help
        self.formerNames = formerNames
        self.value = value
    }

    /// Creates an `.implemented` flag.
    init(
        _ name: String, key: String? = "", default defaultText: String, group: Group,
        former formerNames: [String] = [], value: FlagValue, help: String
    ) {
        self.init(
            name, key: key, default: defaultText, group: group, support: .implemented,
            former: formerNames, value: value,
            help: help)
    }

    /// The environment variable that sets the flag with this name.
    package static func variable(_ name: String) -> String {
        "ETCD_" + String(name.uppercased().map { $0 == "-" ? "_" : $0 })
    }
}

/// The parser that stores a flag's value in the configuration.
package struct FlagValue: Sendable {
    /// Marks duration flags; in a configuration file, a bare number means nanoseconds.
    static let durationPlaceholder = "duration"
    /// Marks list flags; in a configuration file, an empty value means the default.
    static let listPlaceholder = "list"
    /// Marks URL flags; an empty value means the default.
    static let urlsPlaceholder = "urls"

    typealias Field<Value> = any (WritableKeyPath<Configuration, Value> & Sendable)

    /// What `--help` shows in place of the value; empty for a boolean.
    package let placeholder: String
    let apply: @Sendable (String, inout Configuration) throws(ValueError) -> Void

    package var isBoolean: Bool { placeholder.isEmpty }

    static func custom(
        _ placeholder: String,
        _ apply: @escaping @Sendable (String, inout Configuration) throws(ValueError) -> Void
    ) -> FlagValue {
        FlagValue(placeholder: placeholder, apply: apply)
    }

    static func text(_ field: Field<String>) -> FlagValue {
        custom("text") { text, configuration in configuration[keyPath: field] = text }
    }

    static func boolean(_ field: Field<Bool>) -> FlagValue {
        custom("") { text, configuration throws(ValueError) in
            configuration[keyPath: field] = try requireBoolean(text)
        }
    }

    /// A non-negative integer that is clamped to `bounds` with a warning, because etcd accepts a wider range.
    ///
    /// - Parameter fallback: the value to use for 0, for flags where etcd treats 0 as the default.
    static func limit<Number: FixedWidthInteger & Sendable>(
        _ field: Field<Number>, in bounds: ClosedRange<Number>, zeroMeans fallback: Number? = nil
    ) -> FlagValue {
        custom("number") { text, configuration throws(ValueError) in
            let number: Int64 = try requireInteger(text, in: 0...Int64.max)
            if number == 0, let fallback {
                configuration[keyPath: field] = fallback
                return
            }
            let limit = min(max(Number(clamping: number), bounds.lowerBound), bounds.upperBound)
            configuration[keyPath: field] = limit
            if Int64(clamping: limit) != number {
                configuration.parserWarnings.append("\(number) is out of range; using \(limit)")
            }
        }
    }

    /// An integer; a value outside `bounds` is an error.
    static func integer<Number: FixedWidthInteger & Sendable>(
        _ field: Field<Number>, in bounds: ClosedRange<Number>
    ) -> FlagValue {
        custom("number") { text, configuration throws(ValueError) in
            configuration[keyPath: field] = try requireInteger(text, in: bounds)
        }
    }

    static func duration(_ field: Field<Duration>, atLeast floor: Duration = .zero) -> FlagValue {
        custom(durationPlaceholder) { text, configuration throws(ValueError) in
            configuration[keyPath: field] = try requireDuration(text, atLeast: floor)
        }
    }

    /// A duration of at least a second, for Martlet's own flags, which also take days.
    static func period(_ field: Field<Duration>) -> FlagValue {
        custom(durationPlaceholder) { text, configuration throws(ValueError) in
            guard let period = GoDuration.parse(text, allowsDays: true), period >= .seconds(1)
            else {
                throw ValueError(expected: "a duration of at least 1s, such as 1h30m or 7d")
            }
            configuration[keyPath: field] = period
        }
    }

    /// A number of bytes with an optional unit, for Martlet's own flags.
    static func size(_ store: @escaping @Sendable (inout Configuration, Int64) -> Void) -> FlagValue
    {
        custom("bytes") { text, configuration throws(ValueError) in
            guard let bytes = ByteSize.parse(text) else {
                throw ValueError(expected: "a number of bytes, or a size such as 512Mi or 2GB")
            }
            store(&configuration, bytes)
        }
    }

    /// One of a fixed set of words; as in etcd, an unknown word selects `fallback`.
    static func choice<Choice: CaseIterable & RawRepresentable<String> & Sendable>(
        _ field: Field<Choice>, else fallback: Choice
    ) -> FlagValue {
        custom("word") { text, configuration in
            let choice = Choice(rawValue: text)
            configuration[keyPath: field] = choice ?? fallback
            if choice == nil, !text.isEmpty {
                configuration.parserWarnings.append(
                    "\"\(text)\" is unknown; using \"\(fallback.rawValue)\"")
            }
        }
    }

    /// One of a fixed set of words; an unknown word is an error.
    static func choice<Choice: CaseIterable & RawRepresentable<String> & Sendable>(
        _ field: Field<Choice>
    ) -> FlagValue {
        custom("word") { text, configuration throws(ValueError) in
            configuration[keyPath: field] = try requireChoice(text)
        }
    }

    /// A list of words separated by commas.
    static func words(_ field: Field<[String]>) -> FlagValue {
        custom(listPlaceholder) { text, configuration in
            configuration[keyPath: field] = text.split(separator: ",").map(String.init)
        }
    }

    static func bindURLs(_ field: Field<[EndpointURL]>, mayBeEmpty: Bool = false) -> FlagValue {
        urls(field, mayBeEmpty: mayBeEmpty, EndpointURL.bindList)
    }

    /// A list of URLs that clients or peers connect to.
    static func advertisedURLs(_ field: Field<[EndpointURL]>) -> FlagValue {
        urls(field, mayBeEmpty: false, EndpointURL.advertisedList)
    }

    private static func urls(
        _ field: Field<[EndpointURL]>, mayBeEmpty: Bool,
        _ parse: @escaping @Sendable (String) throws(ValueError) -> [EndpointURL]
    ) -> FlagValue {
        custom(urlsPlaceholder) { text, configuration throws(ValueError) in
            let urls = try parse(text)
            guard mayBeEmpty || !urls.isEmpty else {
                throw ValueError(expected: "at least one URL")
            }
            configuration[keyPath: field] = urls
        }
    }
}

/// Parsers that validate a value and then discard it, for flags without effect.
extension FlagValue {
    static let anyText = custom("text") { _, _ in }
    static let anyBoolean = custom("") { text, _ throws(ValueError) in
        _ = try requireBoolean(text)
    }
    static let anyNumber = custom("number") { text, _ throws(ValueError) in
        _ = try requireInteger(text, in: Int64.min...Int64.max)
    }
    static let unsignedNumber = custom("number") { text, _ throws(ValueError) in
        _ = try requireInteger(text, in: 0...UInt64.max)
    }
    static let anyDuration = custom(durationPlaceholder) { text, _ throws(ValueError) in
        _ = try requireDuration(text, atLeast: .zero)
    }
}

extension FlagValue {
    /// Parses a boolean in any of Go's spellings.
    package static func boolean(_ text: String) -> Bool? {
        switch text {
        case "1", "t", "T", "true", "TRUE", "True": true
        case "0", "f", "F", "false", "FALSE", "False": false
        default: nil
        }
    }

    static func requireBoolean(_ text: String) throws(ValueError) -> Bool {
        guard let value = boolean(text) else { throw ValueError(expected: "true or false") }
        return value
    }

    static func requireInteger<Number: FixedWidthInteger>(
        _ text: String, in bounds: ClosedRange<Number>
    ) throws(ValueError) -> Number {
        guard let value: Number = GoInteger.parse(text), bounds.contains(value) else {
            throw ValueError(
                expected: "a whole number from \(bounds.lowerBound) to \(bounds.upperBound)")
        }
        return value
    }

    static func requireDuration(
        _ text: String, atLeast floor: Duration
    ) throws(ValueError) -> Duration {
        guard let size = GoDuration.parse(text.hasPrefix("-") ? String(text.dropFirst()) : text)
        else {
            throw ValueError(expected: "a duration such as 100ms, 5s or 1h30m")
        }
        // etcd accepts negative durations; they behave like zero.
        let value = text.hasPrefix("-") ? .zero : size
        guard value >= floor else {
            throw ValueError(expected: "a duration of at least \(floor)")
        }
        return value
    }

    static func requireChoice<Choice: CaseIterable & RawRepresentable<String>>(
        _ text: String
    ) throws(ValueError) -> Choice {
        guard let value = Choice(rawValue: text) else {
            let words = Choice.allCases.map { "\"\($0.rawValue)\"" }.joined(separator: " or ")
            throw ValueError(expected: words)
        }
        return value
    }
}
