// Flag+Redaction.swift: which values of settings may appear in an endpoint, a log line or an error.
// Belongs here: the list of values that are public. Never here: where they are shown.
// Every value is secret unless it is listed here, so a new flag that takes free text is hidden by default.

internal import Etcd

extension Flag {
    /// What is shown instead of a secret.
    package static let redacted = "[redacted]"

    /// Kinds of values, by their placeholder, that have no room for a secret.
    private static let publicKinds: Set<String> = [
        "", "number", "bytes", "word", "version", "domain", "path", "address", "members", "hosts",
        FlagValue.durationPlaceholder, FlagValue.urlsPlaceholder,
    ]

    /// Flags of other kinds whose values are public.
    private static let publicNames: Set<String> = [
        "name", "cors", "host-whitelist", "cipher-suites", "feature-gates", "logger", "log-outputs",
        "log-rotation-config-json", "auto-compaction-retention", "discovery-srv-name",
        "discovery-cacert", "discovery-cert", "client-cert-allowed-hostname",
        "peer-cert-allowed-cn", "peer-cert-allowed-hostname", "martlet-audit-log",
        "martlet-backup-s3",
    ]

    private var isPublic: Bool {
        Self.publicKinds.contains(value.placeholder) || Self.publicNames.contains(name)
            || name.hasSuffix("-file") || name.hasSuffix("-dir")
    }

    /// A value of this flag as it may be shown.
    ///
    /// A public flag can still be given a URL with a password or a query, or a key instead of the path of its file.
    func shown(_ text: String) -> String {
        let mayHoldSecret = text.contains { "@?\n".contains($0) }
        return text.isEmpty || isPublic && !mayHoldSecret ? text : Self.redacted
    }

    /// A message of this flag's parser, without the items of a secret value that it quotes.
    func scrubbing(_ message: String, of text: String) -> String {
        guard shown(text) != text else { return message }
        return ([text[...]] + text.split(separator: ",")).reduce(message) {
            $0.replacing("\"\($1)\"", with: "\"\(Self.redacted)\"")
        }
    }

    /// A command line, program name included, with every value that is not public replaced.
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
