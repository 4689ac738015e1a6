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

    /// The closest known name to a misspelled one; nil if none is close.
    static func suggestion(for name: String) -> String? {
        let candidates = all.map { (name: $0.name, distance: editDistance($0.name, name)) }
        guard let nearest = candidates.min(by: { $0.distance < $1.distance }),
            nearest.distance <= max(2, name.utf8.count / 5)
        else { return nil }
        return nearest.name
    }

    /// The Levenshtein distance over the first 64 bytes; names are short, so quadratic time is fine.
    static func editDistance(_ left: String, _ right: String) -> Int {
        let target = Array(right.utf8.prefix(64))
        var row = Array(0...target.count)
        for (i, byte) in left.utf8.prefix(64).enumerated() {
            var diagonal = row[0]
            row[0] = i + 1
            for j in target.indices {
                let substituted = diagonal + (byte == target[j] ? 0 : 1)
                diagonal = row[j + 1]
                row[j + 1] = min(substituted, row[j] + 1, row[j + 1] + 1)
            }
        }
        return row[target.count]
    }
}
