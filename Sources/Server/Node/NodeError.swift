// NodeError.swift: startup errors of a member, with messages for operators.
// Belongs here: wrapping the errors of components, with advice. Never here: the components' own messages.

internal import Formatting
internal import Member
internal import Offline
internal import Settings
internal import Storage

/// Why a node cannot start or continue; the description tells the operator what to do.
enum NodeError: Error, CustomStringConvertible {
    case storage(StorageError, directory: String)
    case volumeTooSmall(directory: String, freeBytes: UInt64)
    case bootstrap(BootstrapError)
    case configuration(ConfigurationError)
    /// DNS discovery of the members failed.
    case discovery(DiscoveryError)
    /// The discovery service did not provide the initial members.
    case registry(RegistryError)
    /// An operation on the data directory failed before the node started, such as a migration from etcd.
    case offline(CommandError)
    /// A port or certificate error, as formatted by `Configuration.explain`.
    case transport(String)

    var description: String {
        switch self {
        case .storage(let error, let directory): error.advice(on: directory)
        case .volumeTooSmall(let directory, let free):
            """
            not enough space for the WAL in \(directory): \(Units.mebibytes(free)) are free, but a new member needs \
            at least \(Units.mebibytes(DataDirectory.firstStartBytes)) to start. Provide 512 MiB plus twice the \
            database size
            """
        case .bootstrap(let error): "\(error)"
        case .configuration(let error): "\(error)"
        case .discovery(let error): "error setting up initial cluster: \(error)"
        case .registry(let error): "\(error)"
        case .offline(let error): "\(error)"
        case .transport(let text): text
        }
    }
}
