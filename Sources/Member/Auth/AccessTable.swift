// AccessTable.swift: what each RPC needs of its caller once calls are checked: the one table for all of them.
// Belongs here: one line for each method. Never here: what keys a request names (KeyAccess.swift).
// Source: Rules.md A6, A8, A9, by the newest releases of etcd. No `default`: a new
// method does not compile before it has its line.

internal import Calls
package import Etcd

/// What a method needs of its caller.
package enum AccessRequirement: Equatable, Sendable {
    /// Nothing: it is how one logs in, or says no more than that the server lives.
    case nothing
    /// That it is a user.
    case user
    /// The role "root".
    case root
    /// The role "root", or that it asks about itself.
    case rootOrOwn
    /// Permissions on the keys that the request names, or that are attached to its lease.
    case keys
    /// That of the action of an alarm request: `user` to list, `root` to change.
    case alarm
}

/// Who checks what a method needs.
package enum AccessStage: Equatable, Sendable {
    /// The member that was asked, as soon as the request comes; only for methods that read nothing of the store.
    case onArrival
    /// The member that was asked, after it has pinned the state that it reads.
    case onReading
    /// Both: on arrival, so that a caller without permission causes no work, and again on the state that is read.
    case onArrivalAndReading
    /// The leader, in the order of the log, against the state the request is carried out on.
    case onExecution
}

/// One line of the table.
package struct AccessRule: Equatable, Sendable {
    package let requirement: AccessRequirement
    package let stage: AccessStage
}

extension Method {
    /// What the method needs of its caller, and who checks it.
    package var access: AccessRule {
        switch self {
        case .range, .rangeStream, .changes: AccessRule(requirement: .keys, stage: .onReading)
        case .put, .deleteRange: AccessRule(requirement: .keys, stage: .onExecution)
        // One that only reads is checked like a range.
        case .txn: AccessRule(requirement: .keys, stage: .onExecution)
        case .compact, .format, .archive: AccessRule(requirement: .root, stage: .onExecution)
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
        case .hash, .hashKV, .snapshot, .query: AccessRule(requirement: .root, stage: .onArrivalAndReading)
        case .defragment, .moveLeader, .downgrade: AccessRule(requirement: .root, stage: .onArrival)
        case .authEnable, .authDisable, .userAdd, .userDelete, .userChangePassword, .userGrantRole,
            .userRevokeRole, .roleAdd, .roleDelete, .roleGrantPermission, .roleRevokePermission:
            AccessRule(requirement: .root, stage: .onExecution)
        case .userList, .roleList: AccessRule(requirement: .root, stage: .onReading)
        case .userGet, .roleGet: AccessRule(requirement: .rootOrOwn, stage: .onReading)
        case .authStatus, .authenticate: AccessRule(requirement: .nothing, stage: .onArrival)
        case .healthCheck, .healthWatch, .healthList: AccessRule(requirement: .nothing, stage: .onArrival)
        // They are calls of others, each made with the caller's own credentials and checked as such.
        case .lock, .unlock, .campaign, .proclaim, .leader, .observe, .resign:
            AccessRule(requirement: .nothing, stage: .onArrival)
        }
    }

    /// What a unary call ends with, or a stream, whose client's deadline passes first.
    ///
    /// Go's client repeats a call that ends by "context deadline exceeded" while it still has time by its own
    /// clock. So that is said, as by etcd, only of what changes nothing.
    package var deadlineError: EtcdError {
        switch self {
        case .unlock, .proclaim, .resign: .timeout
        default:
            kind == .unary && access.stage == .onExecution ? .timeout : .contextDeadlineExceeded
        }
    }
}
