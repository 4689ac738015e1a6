// ClusterVersion.swift: the release whose behavior all members of a cluster support.
// Belongs here: the versions that a feature waits for. Never here: recording it (Executor+Version.swift), the version
// that etcd's clients see (Product.swift).

/// A release's major number times 1000, plus its minor number; a cluster has the lowest among its members.
package struct ClusterVersion: RawRepresentable, Comparable, Hashable, Sendable {
    package let rawValue: UInt64

    package init(rawValue: UInt64) { self.rawValue = rawValue }

    /// The version of a release such as "0.13.0".
    package init(release: String) {
        rawValue = release.split(separator: ".").prefix(2).reduce(0) {
            $0 * 1000 + UInt64(UInt16($1) ?? 0)
        }
    }

    /// Releases up to 0.12.0 announce no version.
    package static let unannounced = ClusterVersion(rawValue: 0)
    /// Keys are admitted by list and have rights, withdrawals have deadlines, and the audit log is a cluster setting.
    package static let listsKeys = ClusterVersion(rawValue: 13)
    package static let current = listsKeys

    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
}
