// QuotaRule+Text.swift: how prefixes and rules are named in logs, metrics, reports and commands.
// Belongs here: these names. Never here: tables (Commands/Quota).

package import Etcd
internal import Query

extension Bytes {
    /// The bytes as one line that is safe on a terminal.
    package var readableText: String {
        String(decoding: withUnsafeBytes { ReadableText.of($0, keepsLines: false) }, as: UTF8.self)
    }
}

extension QuotaRule {
    /// The prefix, followed by "*" if the rule limits each child.
    package var scopeText: String { prefix.readableText + (isPerChild ? "*" : "") }
}
