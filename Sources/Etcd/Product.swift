// Product.swift: what this server says it is.
// Belongs here: releases, its own and that of etcd whose behaviour clients find.

/// Names and releases.
package enum Product {
    /// The release of Martlet; its second number is that of the newest protocol between members.
    package static let version = "0.9.1"
    /// The release of etcd whose behaviour clients find: they decide by it what they may use.
    package static let etcdVersion = "3.6.11"
    /// The cluster version that goes with it.
    package static let clusterVersion = "3.6.0"
    /// The storage version that goes with it.
    package static let storageVersion = "3.6.0"
}
