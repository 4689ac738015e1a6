// AccessTable.swift: the permission that each RPC requires when authentication is enabled.
// Belongs here: one rule for each method. Never here: which keys a request accesses (KeyAccess.swift).
// Source: Rules.md A6, A8, A9, as in the newest etcd. The switch has no `default`, so every new method needs a rule.

internal import Calls
package import Etcd

/// What a method requires of its caller.
package enum AccessRequirement: Equatable, Sendable {
    /// No authentication, as for logins and health checks.
    case nothing
    /// Any authenticated user.
    case user
    /// The role "root".
    case root
    /// The role "root", unless the caller asks about its own user or one of its own roles.
    case rootOrOwn
    /// Permissions on the keys that the request names, or that are attached to its lease.
    case keys
    /// Depends on the alarm request's action: any authenticated name to list, `root` to change.
    case alarm
}

/// Where and when access is checked.
package enum AccessStage: Equatable, Sendable {
    /// On the receiving member, when the request arrives; only for methods that do not read the store.
    case onArrival
    /// On the receiving member, against the database state from which the request is then read.
    case onReading
    /// On arrival, so that a caller without permission causes no work, and again on the state that is read.
    case onArrivalAndReading
    /// On the leader, in log order, against the state on which the request executes.
    case onExecution
    /// On arrival, because the receiving member acts on the request too, and again on the leader.
    case onArrivalAndExecution
}

package struct AccessRule: Equatable, Sendable {
    package let requirement: AccessRequirement
    package let stage: AccessStage
}

extension Method {
    package var access: AccessRule {
        switch self {
        case .range, .rangeStream, .changes: AccessRule(requirement: .keys, stage: .onReading)
        case .put, .deleteRange: AccessRule(requirement: .keys, stage: .onExecution)
        // A read-only transaction bypasses the log, and is checked like a range instead.
        case .txn: AccessRule(requirement: .keys, stage: .onExecution)
        case .compact, .format, .archive, .standby, .quota:
            AccessRule(requirement: .root, stage: .onExecution)
        case .watch: AccessRule(requirement: .keys, stage: .onReading)
        case .leaseGrant: AccessRule(requirement: .user, stage: .onExecution)
        case .leaseRevoke, .leaseKeepAlive, .leaseTimeToLive:
            AccessRule(requirement: .keys, stage: .onExecution)
        case .leaseLeases: AccessRule(requirement: .keys, stage: .onReading)
        case .memberList: AccessRule(requirement: .user, stage: .onReading)
        case .memberAdd, .memberRemove, .memberUpdate, .memberPromote:
            AccessRule(requirement: .root, stage: .onExecution)
        case .alarm: AccessRule(requirement: .alarm, stage: .onExecution)
        case .status: AccessRule(requirement: .user, stage: .onArrivalAndReading)
        case .report: AccessRule(requirement: .user, stage: .onArrival)
        case .hash, .hashKV, .snapshot, .query, .scale:
            AccessRule(requirement: .root, stage: .onArrivalAndReading)
        case .defragment, .moveLeader, .downgrade, .bundle:
            AccessRule(requirement: .root, stage: .onArrival)
        case .config: AccessRule(requirement: .root, stage: .onArrivalAndExecution)
        case .authEnable, .authDisable, .userAdd, .userDelete, .userChangePassword, .userGrantRole,
            .userRevokeRole, .roleAdd, .roleDelete, .roleGrantPermission, .roleRevokePermission:
            AccessRule(requirement: .root, stage: .onExecution)
        case .userList, .roleList: AccessRule(requirement: .root, stage: .onReading)
        case .userGet, .roleGet: AccessRule(requirement: .rootOrOwn, stage: .onReading)
        case .authStatus, .authenticate: AccessRule(requirement: .nothing, stage: .onArrival)
        case .healthCheck, .healthWatch, .healthList:
            AccessRule(requirement: .nothing, stage: .onArrival)
        // The certificate decides, whether or not authentication is enabled (Method+Rights.swift).
        case .ca: AccessRule(requirement: .nothing, stage: .onArrival)
        // These are built from other RPCs, each of which is checked with the caller's credentials.
        case .lock, .unlock, .campaign, .proclaim, .leader, .observe, .resign:
            AccessRule(requirement: .nothing, stage: .onArrival)
        }
    }

    /// The error for a call or stream whose client deadline expires.
    ///
    /// Go's client retries after "context deadline exceeded" if its own clock shows time left, which could apply a
    /// write twice. So, as in etcd, unary calls that the leader executes get `timeout` instead.
    package var deadlineError: EtcdError {
        switch self {
        case .unlock, .proclaim, .resign: .timeout
        default:
            kind == .unary && access.stage == .onExecution ? .timeout : .contextDeadlineExceeded
        }
    }
}
