// Configuration+Load.swift: builds a checked configuration from flags, environment variables and the configuration
// file.
// Belongs here: precedence and warnings. Never here: single values (Flag.swift), cross-checks
// (Configuration+Checks.swift).
// Source: etcd. With a configuration file, flags and variables are ignored; otherwise a flag overrides its variable.
// Unknown variables and keys only warn, unless they were meant to restrict access (ConfigurationFile+Security.swift).

internal import Etcd

/// The unparsed values of all explicitly given settings, with the source of each.
struct GivenSettings {
    struct Setting {
        let text: String
        /// How error messages name the setting: by its flag, its variable, or its key and file.
        let label: String
    }

    private var byName: [String: Setting] = [:]
    var warnings: [String] = []
    /// Whether the settings came from a configuration file, in which case flags and variables are ignored.
    var isFromFile = false

    var names: [String] { byName.keys.sorted() }

    /// The given setting for a flag's current name; nil if it was not given.
    func setting(_ name: String) -> Setting? { byName[name] }

    /// The given value of a flag, or else its default.
    func text(_ flag: Flag) -> String { byName[flag.name]?.text ?? flag.defaultText }

    /// The given value or the default of the flag with this name, which must be in `FlagTable`.
    func text(_ name: String) -> String {
        guard let flag = FlagTable.flag(named: name) else {
            preconditionFailure("no flag \(name) in the table")
        }
        return text(flag)
    }

    mutating func keep(only names: [String]) {
        byName = byName.filter { names.contains($0.key) }
    }

    /// Records a setting; `name` is the spelling that was used, which may be a deprecated name.
    mutating func set(_ flag: Flag, as name: String, text: String, label: String) {
        byName[flag.name] = Setting(text: text, label: label)
        // A flag without effect gets its own warning, so it needs no deprecation warning.
        if name != flag.name, flag.support == .implemented {
            warnings.append("\(label) is deprecated: use --\(flag.name)")
        }
    }
}

extension Configuration {
    /// What the command line asks the process to do.
    package enum Outcome: Equatable, Sendable {
        /// Run the server; the caller logs the warnings.
        case run(Configuration, warnings: [String])
        case printVersion
        case printHelp
    }

    /// Loads the server's configuration; any error means exit status 2.
    ///
    /// - Parameters:
    ///   - arguments: the command line without the program name.
    ///   - environment: all environment variables; only those that begin with ETCD_ are used.
    ///   - opensPorts: false for a command that only writes files, and so needs no certificates.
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
                k8sDqlite: flags, environment: environment,
                readFile: ConfigurationFile.readIfPresent)
        }
        let path = flags.text(of: "config-file") ?? environment["ETCD_CONFIG_FILE"] ?? ""
        // The container image lists the variables that it sets. They are defaults, so overriding one needs no warning.
        let defaults = environment["MARTLET_IMAGE_DEFAULTS"]?.split(separator: " ") ?? []
        let variables = environment.filter { variable, text in
            guard variable.hasPrefix("ETCD_"), !text.isEmpty else { return false }
            guard defaults.contains("\(variable)=\(text)"[...]) else { return true }
            return path.isEmpty && !flags.items.contains { Flag.variable($0.name) == variable }
        }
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

    /// Loads the settings that a subcommand shares with the server.
    ///
    /// Unlike for the server, a flag also overrides the configuration file.
    /// - Parameter names: the flags that may be inherited from variables or the configuration file; nil for all.
    /// - Returns: the configuration, and the label of each inherited setting by flag name.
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

    /// The flag (`data-dir` or `name`) that selects a different member than the environment configures; nil if none
    /// does.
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
            // If the configuration cannot be read, assume that it belongs to a different member.
            return names.first
        }
    }

    /// The settings from the environment variables, or from the file that ETCD_CONFIG_FILE names.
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

    /// ETCD_ variables that set no flag, not even `--version` or `--help`, and cause no warning.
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
        // Deprecated keys are applied first, so that the current key wins if a file has both.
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

    /// Runs each flag's parser, and records warnings for flags without effect and errors for unsupported ones.
    mutating func apply(
        _ flags: [Flag], _ given: inout GivenSettings
    ) throws(ConfigurationError) {
        var ineffective: [(reason: String, labels: [String])] = []
        for flag in flags {
            let isLeftEmpty =
                flag.value.placeholder == FlagValue.urlsPlaceholder && given.text(flag).isEmpty
            let text = isLeftEmpty ? flag.defaultText : given.text(flag)
            let label = given.setting(flag.name)?.label ?? "--\(flag.name)"
            if text == flag.defaultText, text.utf8.starts(with: "${".utf8) { continue }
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
