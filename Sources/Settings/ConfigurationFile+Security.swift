// ConfigurationFile+Security.swift: unknown keys of --config-file that were meant to restrict access.
// Belongs here: recognizing such keys and suggesting the correct ones. Never here: known keys
// (Configuration+Load.swift). etcd ignores unknown keys, and then serves clients that the operator meant to keep out.

internal import Etcd

extension ConfigurationFile.Item {
    private static let sections = ["client-transport-security", "peer-transport-security"]

    /// The flags that must not be ignored.
    private static let securityFlags: [Flag] = FlagTable.all.filter { flag in
        ["cors", "host-whitelist", "auth-token", "martlet-join-token-file"].contains(flag.name)
            || flag.key?.hasPrefix("discovery-config.c") == true
            || flag.group == .security && flag.name != "self-signed-cert-validity"
    }

    /// The error message if this unknown key must prevent startup; nil if a warning is enough.
    ///
    /// - Parameter given: the settings from the file's known keys.
    func securityProblem(beside given: GivenSettings) -> String? {
        // Turning something off that is off by default changes nothing.
        guard !["", "false", "no", "off"].contains(text.lowercased()) else { return nil }
        let (section, name) = parts
        let isInSection = Self.sections.contains(section)
        let ignored = "\(key) would be ignored"
        if section.isEmpty, Self.sections.contains(name) {
            return "\(ignored): it is a section, with keys such as cert-file indented below it"
        }
        let intended = Self.flag(named: name, near: section, among: Self.securityFlags)
        guard let flag = intended ?? (isInSection ? FlagTable.flag(named: name) : nil) else {
            guard isInSection else { return nil }
            let keys = FlagTable.security.compactMap { $0.key?.splitOnce(at: "\(section).").1 }
            return "\(ignored): the keys of \(section) are \(keys.joined(separator: ", "))"
        }
        // Harmless if the correct key is also present with the same value.
        guard given.setting(flag.name)?.text != ConfigurationFile.flagText(self, for: flag) else {
            return nil
        }
        guard let correctKey = flag.key else {
            return
                "\(ignored): --\(flag.name) has no configuration file key, and works only without --config-file"
        }
        let (head, tail) = correctKey.splitOnce(at: ".")
        let location = tail.map { "\($0) in the section \(head)" } ?? "\(head) at the top level"
        return "\(ignored): write it as \(location)"
    }

    /// The section (empty at the top level) and the key within it, normalized from variable or flag spelling.
    private var parts: (section: String, name: String) {
        let plain = String(key.lowercased().map { $0 == "_" ? "-" : $0 })
        let (head, tail) = plain.splitOnce(at: ".")
        let name = (tail ?? head).drop { $0 == "-" }.trimmingPrefix("etcd-")
        return (tail == nil ? "" : head, String(name))
    }

    /// The flag whose name or key equals `name` or is within a small edit distance of it.
    private static func flag(named name: String, near section: String, among flags: [Flag]) -> Flag?
    {
        // In a peer section, prefer peer flags: there "cert-file" means --peer-cert-file.
        let ordered =
            flags.filter { $0.name.hasPrefix("peer-") == section.hasPrefix("peer") } + flags
        let distances = ordered.map { flag in
            // Only security keys match without their section; the keys of discovery-config are too generic for that.
            let leaf = flag.group == .security ? flag.key?.splitOnce(at: ".").1 : nil
            return [flag.name, leaf ?? flag.name].map { Spelling.editDistance($0, name) }.min()
                ?? .max
        }
        // Short names must match exactly, because they are too similar to unrelated words.
        guard let minimum = distances.min(), minimum <= min(2, name.utf8.count / 6),
            let index = distances.firstIndex(of: minimum)
        else { return nil }
        return ordered[index]
    }
}
