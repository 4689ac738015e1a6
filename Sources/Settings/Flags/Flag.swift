// Flag.swift: one line of the flag table: a setting's names, default, parser and standing. Belongs
// here: the shape of the table and the parsers that flags share. Never here: the lines
// (FlagTable*.swift).

internal import Etcd

/// One setting of etcd and what Martlet does with it.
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
        case auth = "Authentication"
        case unsafe = "Unsafe"
        case other = "Other etcd flags"
    }

    /// What a value of this flag leads to.
    package enum Support: Sendable, Equatable {
        /// It does what it does in etcd, or what its help text says.
        case implemented
        /// It is checked and then has no effect, for this reason.
        case withoutEffect(String)
        /// Any value but the default ends a first start, for this reason: it would found a cluster where clients of
        /// another one look for theirs. A member that has data keeps to its cluster, as in etcd, and warns.
        case refused(String)
    }

    package let name: String
    /// The path of the key in a configuration file; nil where etcd has none.
    let key: String?
    package let defaultText: String
    package let group: Group
    package let support: Support
    package let help: String
    /// Names in older releases; they still work, with a warning.
    package let formerNames: [String]
    package let value: FlagValue

    init(
        _ name: String, key: String? = "", default defaultText: String, _ group: Group,
        _ support: Support, former formerNames: [String] = [], _ value: FlagValue,
        _ help: String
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

    /// A flag that does what its help says.
    init(
        _ name: String, key: String? = "", default defaultText: String, _ group: Group,
        former formerNames: [String] = [], _ value: FlagValue, _ help: String
    ) {
        self.init(
            name, key: key, default: defaultText, group, .implemented, former: formerNames, value,
            help)
    }

    /// The variable that sets a flag of this name.
    package static func variable(_ name: String) -> String {
        "ETCD_" + String(name.uppercased().map { $0 == "-" ? "_" : $0 })
    }
}

/// How the text of one flag is read into the configuration.
package struct FlagValue: Sendable {
    /// Marks the flags whose numbers in a configuration file are nanoseconds.
    static let durationPlaceholder = "duration"
    /// Marks the flags that an empty text in a configuration file leaves at their default.
    static let listPlaceholder = "list"
    /// Marks the flags that an empty text leaves at their default.
    static let urlsPlaceholder = "urls"

    typealias Field<Value> = any (WritableKeyPath<Configuration, Value> & Sendable)

    /// What `--help` shows in place of the value; empty for a boolean.
    package let placeholder: String
    let apply: @Sendable (String, inout Configuration) throws(ValueError) -> Void

    package var isBoolean: Bool { placeholder.isEmpty }

    /// A parser of its own.
    static func custom(
        _ placeholder: String,
        _ apply: @escaping @Sendable (String, inout Configuration) throws(ValueError) -> Void
    ) -> FlagValue {
        FlagValue(placeholder: placeholder, apply: apply)
    }

    /// Any text, kept as it is.
    static func text(_ field: Field<String>) -> FlagValue {
        custom("text") { text, configuration in configuration[keyPath: field] = text }
    }

    /// A boolean.
    static func boolean(_ field: Field<Bool>) -> FlagValue {
        custom("") { text, configuration throws(ValueError) in
            configuration[keyPath: field] = try requireBoolean(text)
        }
    }

    /// A whole number, of which etcd takes more than serve a purpose here: beyond a bound it counts as the bound.
    ///
    /// - Parameter fallback: what 0 stands for, where etcd takes it for its default.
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

    /// A whole number within bounds.
    static func integer<Number: FixedWidthInteger & Sendable>(
        _ field: Field<Number>, in bounds: ClosedRange<Number>
    ) -> FlagValue {
        custom("number") { text, configuration throws(ValueError) in
            configuration[keyPath: field] = try requireInteger(text, in: bounds)
        }
    }

    /// A duration not below a floor.
    static func duration(_ field: Field<Duration>, atLeast floor: Duration = .zero) -> FlagValue {
        custom(durationPlaceholder) { text, configuration throws(ValueError) in
            configuration[keyPath: field] = try requireDuration(text, atLeast: floor)
        }
    }

    /// One word out of a fixed set; of another one etcd makes the default.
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

    /// One word out of a fixed set.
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

    /// A list of places to listen at.
    static func bindURLs(_ field: Field<[EndpointURL]>, mayBeEmpty: Bool = false) -> FlagValue {
        urls(field, mayBeEmpty: mayBeEmpty, EndpointURL.bindList)
    }

    /// A list of URLs for others to connect to.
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

/// Values that are checked and then dropped, for flags without effect.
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

/// Readers of plain values.
extension FlagValue {
    /// Reads a boolean in any of Go's spellings.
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
        // A negative one is less than any that passes, and etcd takes it.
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
