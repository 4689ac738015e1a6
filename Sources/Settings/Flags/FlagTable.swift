// FlagTable.swift: all flags of Martlet and of etcd 3.4 to main, combined from FlagTable+*.swift.
// Belongs here: lookup by name, environment variable and key. Never here: parsing values (Flag.swift), precedence
// (Configuration+Load.swift).

package enum FlagTable {
    /// All flags, in the order in which they are applied and shown.
    package static let all: [Flag] =
        member + cluster + discovery + security + limits + service + logging + integrity + backup
        + standby + auth
        + unsafe + other

    private static let byName: [String: Flag] = {
        var flags: [String: Flag] = [:]
        for flag in all {
            for name in [flag.name] + flag.formerNames {
                precondition(flags.updateValue(flag, forKey: name) == nil, "duplicate flag \(name)")
            }
        }
        return flags
    }()

    /// Excludes `--version`, because container images set ETCD_VERSION to the release that they contain.
    private static let namesByVariable = Dictionary(
        uniqueKeysWithValues: byName.keys.filter { $0 != "version" }.map { (Flag.variable($0), $0) }
    )

    /// Flag names by lowercase configuration file key.
    private static let namesByKey: [String: String] = {
        var names: [String: String] = [:]
        for flag in all {
            if let key = flag.key { names[key] = flag.name }
            for name in flag.formerNames { names[name] = name }
        }
        return names
    }()

    /// Looks up a flag by its current or deprecated name.
    package static func flag(named name: String) -> Flag? { byName[name] }

    static func name(forVariable variable: String) -> String? { namesByVariable[variable] }

    /// The flag name for a configuration file key, ignoring case.
    static func name(forKey key: String) -> String? { namesByKey[key.lowercased()] }
}
