// Method+Rights.swift: what each RPC demands of a client's certificate, and which RPCs return stored data.
// Belongs here: one rule for each method. Never here: what it demands of a user (AccessTable.swift).
// The switches have no `default`, so every new method needs a rule.

package import Calls
package import Etcd

extension Method {
    /// The rights that a request needs in a cluster with a managed CA.
    package func rights(for message: [UInt8]) -> Rights {
        switch self {
        case .range, .rangeStream, .put, .deleteRange, .txn, .compact, .watch, .changes,
            .leaseGrant, .leaseRevoke, .leaseKeepAlive, .leaseTimeToLive, .leaseLeases,
            .lock, .unlock, .campaign, .proclaim, .leader, .observe, .resign,
            .memberList, .status, .report, .healthCheck, .healthWatch, .healthList,
            .authenticate, .authStatus, .userGet, .roleGet:
            .application
        case .snapshot, .hash, .hashKV, .defragment, .query, .userList, .roleList: .snapshots
        // Health checks read the alarms, undo reads the quota rules, and a standby reads its source's phase.
        case .alarm: AlarmRequest(valid: message)?.action == .get ? .application : .operator
        case .quota: QuotaRequest(valid: message)?.action == .list ? .application : .operator
        case .standby: StandbyRequest(valid: message)?.action == .read ? .application : .operator
        case .moveLeader, .downgrade, .format, .archive, .bundle,
            .authEnable, .authDisable, .userAdd, .userDelete, .userChangePassword, .userGrantRole,
            .userRevokeRole, .roleAdd, .roleDelete, .roleGrantPermission, .roleRevokePermission:
            .operator
        case .ca: CARequest(valid: message)?.action == .renew ? .application : .administrator
        case .memberAdd, .memberRemove, .memberUpdate, .memberPromote, .scale, .config:
            .administrator
        }
    }

    /// Whether a response can show keys, values, leases or users, which a standby has from its source.
    package var showsData: Bool {
        switch self {
        case .range, .rangeStream, .put, .deleteRange, .txn, .watch, .changes, .query,
            .leaseKeepAlive, .leaseTimeToLive, .leaseLeases, .hash, .hashKV, .snapshot,
            .lock, .unlock, .campaign, .proclaim, .leader, .observe, .resign,
            .userGet, .userList, .roleGet, .roleList, .quota, .bundle:
            true
        // These return nothing of the source's, but a standby that forwards would write there.
        case .compact, .leaseGrant, .leaseRevoke: true
        case .memberList, .memberAdd, .memberRemove, .memberUpdate, .memberPromote, .scale,
            .alarm, .status, .report, .defragment, .moveLeader, .downgrade,
            .healthCheck, .healthWatch, .healthList, .format, .archive, .standby, .ca, .config,
            .authEnable, .authDisable, .authStatus, .authenticate, .userAdd, .userDelete,
            .userChangePassword, .userGrantRole, .userRevokeRole, .roleAdd, .roleDelete,
            .roleGrantPermission, .roleRevokePermission:
            false
        }
    }
}

extension Rights {
    /// The error for a caller that lacks these rights.
    package var refusal: EtcdError {
        switch self {
        case .application: .permissionDenied
        case .snapshots: .snapshotsGrantRequired
        case .operator: .operatorGrantRequired
        case .administrator: .administratorRequired
        }
    }
}
