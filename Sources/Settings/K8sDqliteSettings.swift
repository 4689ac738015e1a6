// K8sDqliteSettings.swift: what a start in the place of k8s-dqlite was told, and its node's address from the folder.
// Belongs here: values, and which of the folder's files says where the node is. Never here: flags
// (FlagTable+K8sDqlite.swift), reading files (StorageFolder.swift), what it means for a member
// (Configuration+K8sDqlite.swift).

package import Etcd

/// The settings that only k8s-dqlite has; all else is that of any member.
package struct K8sDqliteSettings: Equatable, Sendable {
    /// `--storage-dir` without slashes at its end; empty where the process is no k8s-dqlite's.
    package internal(set) var directory = ""
    /// `--listen`, as the URL of a client listener.
    var listenURL: EndpointURL?
    /// Whether nodes speak TLS with each other.
    package internal(set) var isSecure = true
    var isDebug = false
    var logLevel = LogSeverity.info
    var servesMetrics = false
    var metricsURL: EndpointURL?
    var progressInterval = Duration.zero
    /// What lay in the folder at the start.
    package internal(set) var folder = StorageFolder()

    /// What to do with a node that has a new address and is not alone.
    package static let addressChangeAdvice = "remove this node, then rejoin it with its new address"

    /// Whether the process was started in the place of k8s-dqlite.
    package var isOn: Bool { !directory.isEmpty }

    /// Where the member has its own data.
    package var dataDirectory: String { "\(directory)/martlet" }
    /// The file in the storage directory that records an in-place migration.
    package static let migratedName = "martlet.taken"

    /// The certificate of all nodes, which is its own authority.
    package var certificateFile: String { "\(directory)/cluster.crt" }
    /// Its key.
    package var keyFile: String { "\(directory)/cluster.key" }

    /// The URL at which other nodes find one with an address of these files.
    package func peerURL(of address: String) -> EndpointURL? {
        EndpointURL(valid: "\(isSecure ? "https" : "http")://\(address)")
    }

    /// Whether a program of this name, or one with these words, stands in the place of k8s-dqlite.
    package static func isRequested(by program: String, _ arguments: [String]) -> Bool {
        program.split(separator: "/").last == "k8s-dqlite"
            || arguments.contains { word in
                let name = word.drop { $0 == "-" }.prefix { $0 != "=" }
                return word.hasPrefix("-") && name == FlagTable.storageFlag
            }
    }
}
