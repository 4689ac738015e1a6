// Flag+Redaction.swift: which values of settings may appear in an endpoint, a log line or an error.
// Belongs here: the list of values that are public. Never here: where they are shown.
// Every value is secret unless it is listed here, so a new flag that takes free text is hidden by default.

internal import Etcd

extension Flag {
    package static let redacted = "[redacted]"

    /// The placeholders of value types that cannot contain a secret.
    private static let publicKinds: Set<String> = [
        "", "number", "bytes", "word", "version", "domain", "path", "address", "members", "hosts",
        FlagValue.durationPlaceholder, FlagValue.urlsPlaceholder,
    ]

    /// Flags with other value types whose values are public.
    private static let publicNames: Set<String> = [
        "name", "cors", "host-whitelist", "cipher-suites", "feature-gates", "logger", "log-outputs",
        "log-rotation-config-json", "auto-compaction-retention", "discovery-srv-name",
        "discovery-cacert", "discovery-cert", "client-cert-allowed-hostname",
        "peer-cert-allowed-cn", "peer-cert-allowed-hostname", "martlet-audit-log",
        "martlet-backup-s3", "martlet-standby-cacert", "martlet-standby-cert",
        "martlet-failure-domain", "martlet-administrator",
    ]

    private var isPublic: Bool {
        Self.publicKinds.contains(value.placeholder) || Self.publicNames.contains(name)
            || name.hasSuffix("-file") || name.hasSuffix("-dir")
    }

    /// The value if it is safe to show, otherwise `redacted`.
    ///
    /// Even a public flag may be given a URL with a password or a query, or a private key instead of a file path.
    func shown(_ text: String) -> String {
        let mayHoldSecret = text.contains { "@?\n".contains($0) }
        return text.isEmpty || isPublic && !mayHoldSecret ? text : Self.redacted
    }

    /// Redacts quoted parts of a secret value in a message from this flag's parser.
    func scrubbing(_ message: String, of text: String) -> String {
        guard shown(text) != text else { return message }
        return ([text[...]] + text.split(separator: ",")).reduce(message) {
            $0.replacing("\"\($1)\"", with: "\"\(Self.redacted)\"")
        }
    }

    /// The known settings among variables and in a configuration file, as NAME=VALUE with non-public values redacted.
    package static func redacting(variables: [String: String], file text: String?) -> [String] {
        let shown = variables.compactMap { variable, text in
            FlagTable.name(forVariable: variable).flatMap(FlagTable.flag(named:)).map {
                "\(variable)=\($0.shown(text))"
            }
        }
        guard let text,
            case .success(let file) = Result(catching: {
                try ConfigurationFile(yaml: text, path: "")
            })
        else { return shown.sorted() }
        return file.items.compactMap { item in
            FlagTable.name(forKey: item.key).flatMap(FlagTable.flag(named:)).map {
                "\(item.key)=\($0.shown(ConfigurationFile.flagText(item, for: $0)))"
            }
        }
    }

    /// Redacts every non-public value in a command line that includes the program name.
    package static func redacting(_ arguments: [String]) -> [String] {
        var shown = Array(arguments.prefix(1))
        var rest = arguments.dropFirst()
        while let word = rest.popFirst() {
            let (spelling, text) = word.splitOnce(at: "=")
            let name = String(spelling.drop { $0 == "-" })
            let known = FlagTable.flag(named: name) ?? FlagTable.k8sDqlite.first { $0.name == name }
            guard word.hasPrefix("-"), let flag = known else {
                shown.append(word == "--" ? word : redacted)
                continue
            }
            if let text {
                shown.append("\(spelling)=\(flag.shown(text))")
                continue
            }
            shown.append(word)
            if !flag.value.isBoolean, let next = rest.popFirst() { shown.append(flag.shown(next)) }
        }
        return shown
    }
}
