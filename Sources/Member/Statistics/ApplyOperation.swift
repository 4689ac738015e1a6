// ApplyOperation.swift: the kinds of operations whose time etcd measures.
// Belongs here: their names. Never here: classifying requests (RequestKind.swift), the histograms (Server/Metrics).

/// The values of the label `op` of `etcd_server_apply_duration_seconds`.
package enum ApplyOperation: Int, CaseIterable, Sendable {
    case put, deleteRange, txn, compaction, leaseGrant, leaseRevoke, alarm

    package var label: String {
        switch self {
        case .put: "Put"
        case .deleteRange: "DeleteRange"
        case .txn: "Txn"
        case .compaction: "Compaction"
        case .leaseGrant: "LeaseGrant"
        case .leaseRevoke: "LeaseRevoke"
        case .alarm: "Alarm"
        }
    }
}
