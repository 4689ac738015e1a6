// NodeError.swift: why a member does not start, in words for operators.
// Belongs here: what to do about an error of the parts. Never here: their own texts.

internal import Member
internal import Offline
internal import Settings
internal import Storage

/// Why a node can't start, or could not go on; the text says what to do.
enum NodeError: Error, CustomStringConvertible {
    case storage(StorageError, directory: String)
    case bootstrap(BootstrapError)
    case configuration(ConfigurationError)
    /// DNS does not name the members.
    case discovery(DiscoveryError)
    /// A discovery service does not name the initial members.
    case registry(RegistryError)
    /// The data of an etcd member can't be taken over.
    case offline(CommandError)
    /// A port or a certificate, as `Configuration.explain` says it.
    case transport(String)

    var description: String {
        switch self {
        case .storage(let error, let directory): error.advice(on: directory)
        case .bootstrap(let error): "\(error)"
        case .configuration(let error): "\(error)"
        case .discovery(let error): "error setting up initial cluster: \(error)"
        case .registry(let error): "\(error)"
        case .offline(let error): "\(error)"
        case .transport(let text): text
        }
    }
}
