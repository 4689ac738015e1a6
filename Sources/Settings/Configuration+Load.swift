// Configuration+Load.swift: from flags, variables and file to a checked configuration. Belongs
// here: precedence and warnings. Never here: single values (Flag.swift), checks across them
// (Configuration+Checks.swift). Source: etcd: a configuration file makes flags and variables
// ignored; else a flag wins over its variable; unknown variables and unknown keys of the file only
// warn, unless they were meant to restrict access (ConfigurationFile+Security.swift).

internal import Etcd

/// The texts of all settings that were given, with where each came from.
struct GivenSettings {
    struct Setting {
        let text: String
        /// What an error calls the setting: its flag, its variable, or its key and file.
        let label: String
    }

    private var byName: [String: Setting] = [:]
    var warnings: [String] = []
    /// Whether a configuration file was read, and nothing else.
    var isFromFile = false

    /// What was given for a flag, by its present name.
    func setting(_ name: String) -> Setting? { byName[name] }

    /// What was given for a flag, or else its default.
    func text(_ flag: Flag) -> String { byName[flag.name]?.text ?? flag.defaultText }

    /// What was given for a flag of the table, or else its default.
    func text(_ name: String) -> String {
        guard let flag = FlagTable.flag(named: name) else {
            preconditionFailure("no flag \(name) in the table")
        }
        return text(flag)
    }

    /// Drops all settings but those of these flags.
    mutating func keep(only names: [String]) {
        byName = byName.filter { names.contains($0.key) }
    }

    /// Takes over one setting; `name` may be a former name.
    mutating func set(_ flag: Flag, as name: String, text: String, label: String) {
        byName[flag.name] = Setting(text: text, label: label)
        // Of one without effect it is told that it has none.
        if name != flag.name, flag.support == .implemented {
            warnings.append("\(label) is deprecated: use --\(flag.name)")
        }
    }
}

extension Configuration {
    /// What the command line asks the process to do.
    package enum Outcome: Equatable, Sendable {
        /// Serve; the warnings belong in the log.
        case run(Configuration, warnings: [String])
        case printVersion
        case printHelp
    }

    /// Reads everything that was given; any error means exit status 2.
    ///
    /// - Parameters:
    ///   - arguments: the words after the program's name.
    ///   - environment: all variables; only those that begin with ETCD_ are looked at.
    ///   - opensPorts: whether the process will: one that only writes files needs no certificates.
    ///   - readFile: returns the text of the configuration file.
    package static func load(
        arguments: [String], environment: [String: String], opensPorts: Bool = true,
        readFile: (String) throws(ConfigurationError) -> String = ConfigurationFile.read
    ) throws(ConfigurationError) -> Outcome {
        let isK8sDqlite = K8sDqliteSettings.isRequested(by: "", arguments)
        let flags = try CommandLineFlags(arguments) { name in
            isK8sDqlite
                ? FlagTable.k8sDqlite.first { $0.name == name } ?? FlagTable.flag(named: name)
                : FlagTable.flag(named: name)
        }
        if flags.wantsHelp { return .printHelp }
        if let text = flags.text(of: "version"), try wantsVersion(text) { return .printVersion }

        if isK8sDqlite {
            return try load(
                k8sDqlite: flags, environment: environment, readFile: ConfigurationFile.readIfPresent)
        }
        let variables = environment.filter { $0.key.hasPrefix("ETCD_") && !$0.value.isEmpty }
        let path = flags.text(of: "config-file") ?? variables["ETCD_CONFIG_FILE"] ?? ""
        var given = GivenSettings()
        if path.isEmpty {
            collect(variables, flags, to: &given)
        } else {
            try collect(fileAt: path, readFile, to: &given)
            warnAboutIgnored(flags, variables, path: path, in: &given)
        }
        var configuration = Configuration()
        try configuration.apply(FlagTable.all, &given)
        try configuration.complete(with: &given, opensPorts: opensPorts)
        return .run(configuration, warnings: given.warnings)
    }

    /// Reads the settings that a command shares with the server.
    ///
    /// Unlike for the server, a flag also overrides the configuration file.
    /// - Parameter names: the flags whose variables or keys count; nil for all.
    /// - Returns: also the label of each of these flags that a variable or key has set, by the flag's name.
    package static func load(
        shared arguments: [String], environment: [String: String], only names: [String]?
    ) throws(ConfigurationError) -> (Configuration, inherited: [String: String]) {
        let flags = try CommandLineFlags(arguments) { FlagTable.flag(named: $0) }
        var given = try settings(in: environment)
        let kept = (names ?? FlagTable.all.map(\.name)).filter { flags.text(of: $0) == nil }
        given.keep(only: kept)
        var inherited: [String: String] = [:]
        for name in kept { inherited[name] = given.setting(name)?.label }
        collect([:], flags, to: &given)
        var configuration = Configuration()
        try configuration.apply(FlagTable.all, &given)
        try configuration.complete(with: &given, opensPorts: false)
        return (configuration, inherited)
    }

    /// The flag by which a command names another member than the one that the variables configure; nil for none.
    package static func flagOfAnotherMember(in arguments: [String], environment: [String: String])
        -> String?
    {
        func words(_ path: String?) -> [Substring]? {
            path.map { [$0.prefix { $0 == "/" }] + $0.split(separator: "/").filter { $0 != "." } }
        }
        let names = ["data-dir", "name"].filter { name in
            arguments.contains { $0.hasPrefix("--\(name)=") }
        }
        do throws(ConfigurationError) {
            let flags = try CommandLineFlags(arguments) { FlagTable.flag(named: $0) }
            let given = try settings(in: environment)
            return names.first { words(flags.text(of: $0)) != words(given.setting($0)?.text) }
        } catch {
            // A configuration that cannot be read is not known to be that member's.
            return names.first
        }
    }

    /// What the variables set, or the configuration file that they name.
    private static func settings(in environment: [String: String]) throws(ConfigurationError)
        -> GivenSettings
    {
        let variables = environment.filter { $0.key.hasPrefix("ETCD_") && !$0.value.isEmpty }
        var given = GivenSettings()
        if let path = variables["ETCD_CONFIG_FILE"] {
            try collect(fileAt: path, ConfigurationFile.read, to: &given)
        } else {
            collect(variables, try CommandLineFlags([]) { _ in nil }, to: &given)
        }
        return given
    }

    private static func wantsVersion(_ text: String) throws(ConfigurationError) -> Bool {
        guard let value = FlagValue.boolean(text) else {
            throw .badValue(setting: "--version", value: text, expected: "true or false")
        }
        return value
    }

    /// Variables that are no settings and need no warning; the last two stand for no flag, whatever their names.
    private static let otherVariables: Set<String> = [
        "ETCD_UNSUPPORTED_ARCH", "ETCD_VERIFY", "ETCD_VERSION", "ETCD_HELP",
    ]

    private static func collect(
        _ variables: [String: String], _ flags: CommandLineFlags, to given: inout GivenSettings
    ) {
        let flagNames = Set(flags.items.compactMap { FlagTable.flag(named: $0.name)?.name })
        for (variable, text) in variables.sorted(by: { $0.key < $1.key }) {
            guard let name = FlagTable.name(forVariable: variable),
                let flag = FlagTable.flag(named: name)
            else {
                if !otherVariables.contains(variable) {
                    given.warnings.append("unknown variable \(variable)")
                }
                continue
            }
            if flagNames.contains(flag.name) {
                given.warnings.append("\(variable) has no effect: --\(flag.name) overrides it")
            } else if name != flag.name, variables[Flag.variable(flag.name)] != nil {
                given.warnings.append(
                    "\(variable) has no effect: \(Flag.variable(flag.name)) overrides it")
            } else {
                given.set(flag, as: name, text: text, label: variable)
            }
        }
        for item in flags.items {
            guard let flag = FlagTable.flag(named: item.name) else { continue }
            given.set(flag, as: item.name, text: item.text, label: "--\(item.name)")
        }
    }

    private static func collect(
        fileAt path: String, _ readFile: (String) throws(ConfigurationError) -> String,
        to given: inout GivenSettings
    ) throws(ConfigurationError) {
        let file = try ConfigurationFile(yaml: try readFile(path), path: path)
        given.isFromFile = true
        // Where a file has an old name and the one that took its place, the latter counts.
        let isOld = { (item: ConfigurationFile.Item) in
            FlagTable.name(forKey: item.key).map { FlagTable.flag(named: $0)?.name != $0 } ?? false
        }
        var unknown: [ConfigurationFile.Item] = []
        for item in file.items.filter(isOld) + file.items.filter({ !isOld($0) }) {
            guard let name = FlagTable.name(forKey: item.key),
                let flag = FlagTable.flag(named: name)
            else {
                given.warnings.append("unknown key \(item.key) in \(path)")
                unknown.append(item)
                continue
            }
            let text = ConfigurationFile.flagText(item, for: flag)
            given.set(flag, as: name, text: text, label: "\(item.key) in \(path)")
        }
        let problems = unknown.compactMap { $0.securityProblem(beside: given) }
        guard problems.isEmpty else {
            throw .file(path: path, problem: problems.joined(separator: "; "))
        }
    }

    private static func warnAboutIgnored(
        _ flags: CommandLineFlags, _ variables: [String: String], path: String,
        in given: inout GivenSettings
    ) {
        let names =
            flags.items.map { "--\($0.name)" }
            + variables.keys.filter { FlagTable.name(forVariable: $0) != nil }.sorted()
        let ignored = names.filter { $0 != "--config-file" && $0 != "ETCD_CONFIG_FILE" }
        guard !ignored.isEmpty else { return }
        given.warnings.append(
            "\(path) takes precedence, so these are ignored: " + ignored.joined(separator: ", "))
    }

    /// Runs each flag's parser and its standing.
    mutating func apply(
        _ flags: [Flag], _ given: inout GivenSettings
    ) throws(ConfigurationError) {
        var ineffective: [(reason: String, labels: [String])] = []
        for flag in flags {
            let isLeftEmpty =
                flag.value.placeholder == FlagValue.urlsPlaceholder && given.text(flag).isEmpty
            let text = isLeftEmpty ? flag.defaultText : given.text(flag)
            let label = given.setting(flag.name)?.label ?? "--\(flag.name)"
            if text == flag.defaultText, text.contains("${") { continue }
            do {
                try flag.value.apply(text, &self)
            } catch {
                throw .badValue(
                    setting: label, value: flag.shown(text),
                    expected: flag.scrubbing(error.expected, of: text))
            }
            given.warnings += parserWarnings.map { "\(label): \(flag.scrubbing($0, of: text))" }
            parserWarnings = []
            guard !Self.isDefault(text, of: flag) else { continue }
            switch flag.support {
            case .implemented:
                continue
            case .refused(let reason):
                unsupportedSettings.append(UnsupportedSetting(setting: label, reason: reason))
            case .withoutEffect(let reason):
                if let index = ineffective.firstIndex(where: { $0.reason == reason }) {
                    ineffective[index].labels.append(label)
                } else {
                    ineffective.append((reason, [label]))
                }
            }
        }
        for (reason, labels) in ineffective {
            given.warnings.append("no effect: \(labels.joined(separator: ", ")): \(reason)")
        }
    }

    private static func isDefault(_ text: String, of flag: Flag) -> Bool {
        guard flag.value.isBoolean else { return text == flag.defaultText }
        return FlagValue.boolean(text) == FlagValue.boolean(flag.defaultText)
    }
}
