// Product.swift: the versions that this server reports.
// Belongs here: Martlet's version, and the etcd version that it emulates.

package enum Product {
    /// Martlet's version; the minor number is at least the newest peer protocol version.
    package static let version = "0.13.0"
    /// The etcd version reported to clients, which use it for feature detection.
    package static let etcdVersion = "3.6.14"
    /// The cluster version that corresponds to `etcdVersion`.
    package static let clusterVersion = "3.6.0"
    /// The storage version that corresponds to `etcdVersion`.
    package static let storageVersion = "3.6.0"
}
