// K8sDqliteSettings.swift: the settings of a process that runs as a replacement for k8s-dqlite.
// Belongs here: the values, and paths derived from them. Never here: flags (FlagTable+K8sDqlite.swift), reading files
// (StorageFolder.swift), mapping to member settings (Configuration+K8sDqlite.swift).

package import Etcd

/// The settings that are specific to k8s-dqlite; all others are in `Configuration`.
package struct K8sDqliteSettings: Equatable, Sendable {
    /// `--storage-dir` without trailing slashes; empty unless the process replaces k8s-dqlite.
    package internal(set) var directory = ""
    /// `--listen`, as the URL of a client listener.
    var listenURL: EndpointURL?
    /// Whether nodes use TLS with each other.
    package internal(set) var isSecure = true
    var isDebug = false
    var logLevel = LogSeverity.info
    var servesMetrics = false
    var metricsURL: EndpointURL?
    var progressInterval = Duration.zero
    /// The YAML files of the storage directory, as read at startup.
    package internal(set) var folder = StorageFolder()

    /// Advice for a node whose address changed in a cluster of several nodes.
    package static let addressChangeAdvice = "remove this node, then rejoin it with its new address"

    /// Whether the process runs as a replacement for k8s-dqlite.
    package var isOn: Bool { !directory.isEmpty }

    package var dataDirectory: String { "\(directory)/martlet" }
    /// The file in the storage directory that records an in-place migration.
    package static let migratedName = "martlet.taken"

    /// The certificate that all nodes share, which is also its own CA.
    package var certificateFile: String { "\(directory)/cluster.crt" }
    package var keyFile: String { "\(directory)/cluster.key" }

    /// The peer URL for a HOST:PORT address from k8s-dqlite's files; nil if the address is invalid.
    package func peerURL(of address: String) -> EndpointURL? {
        EndpointURL(valid: "\(isSecure ? "https" : "http")://\(address)")
    }

    /// Whether the program name or a `--storage-dir` argument selects k8s-dqlite mode.
    package static func isRequested(by program: String, _ arguments: [String]) -> Bool {
        program.split(separator: "/").last == "k8s-dqlite"
            || arguments.contains { word in
                let name = word.drop { $0 == "-" }.prefix { $0 != "=" }
                return word.hasPrefix("-") && name == FlagTable.storageFlag
            }
    }
}
