// ControlRequest.swift: Martlet's own requests, which read or change a replicated setting of the cluster.
// Belongs here: the kinds, their traits and their handlers. Never here: their encoding (ForwardCodec.swift).

package import Etcd

/// A request that etcd does not have, and that the leader executes in a batch.
package enum ControlRequest: Sendable {
    /// Asks for the cluster's format version, or changes it.
    case format(FormatRequest)
    /// Reads or changes the cluster's record of its backup archive.
    case archive(ArchiveRequest)
    /// Reads or changes the phase of a standby.
    case standby(StandbyRequest)
    /// Lists or changes the quota rules.
    case quota(QuotaRequest)
    /// Reads or changes the record of a managed CA; the receiving member has checked the sender.
    case ca(CARequest)
    /// Reads or changes the cluster settings.
    case config(ConfigRequest)

    var byteCount: Int {
        switch self {
        case .format(let request): request.encoded().count
        case .archive(let request): request.encoded().count
        case .standby(let request): request.encoded().count
        case .quota(let request): request.encoded().count
        case .ca(let request): request.encoded().count
        case .config(let request): request.encoded().count
        }
    }

    /// The API method whose access rule applies; nil for an action that members request on their own.
    var method: Method? {
        switch self {
        case .format: .format
        case .quota: .quota
        case .config(let request): request.action.isInternal ? nil : .config
        case .ca: nil
        case .archive(let request): request.action.isInternal ? nil : .archive
        case .standby(let request): request.action.isInternal ? nil : .standby
        }
    }

    /// See `RequestKind.isHighPriority`.
    var isHighPriority: Bool {
        switch self {
        case .format, .standby, .quota, .config: true
        case .ca(let request): request.action != .renew
        case .archive: false
        }
    }
}

extension Executor {
    /// Executes a control request and returns its encoded response.
    func run(_ control: ControlRequest) throws(RequestFailure) -> [UInt8] {
        switch control {
        case .format(let request): try format(request)
        case .archive(let request): try archive(request)
        case .standby(let request): try run(request)
        case .quota(let request): try quota(request)
        case .ca(let request): try run(request)
        case .config(let request): try run(request)
        }
    }
}
