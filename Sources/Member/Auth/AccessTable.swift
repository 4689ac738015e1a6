// AccessTable.swift: what each RPC needs of its caller once calls are checked: the one table for all of them.
// Belongs here: one line for each method. Never here: what keys a request names (KeyAccess.swift).
// Source: Rules.md A6, A8, A9, by the newest releases of etcd. No `default`: a new
// method does not compile before it has its line.

internal import Calls
package import Etcd

/// What a method needs of its caller.
package enum AccessNeed: Equatable, Sendable {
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
    package let need: AccessNeed
    package let place: AccessStage
}

extension Method {
    /// What the method needs of its caller, and who checks it.
    package var access: AccessRule {
        switch self {
        case .range, .rangeStream, .changes: AccessRule(need: .keys, place: .onReading)
        case .put, .deleteRange: AccessRule(need: .keys, place: .onExecution)
        // One that only reads is checked like a range.
        case .txn: AccessRule(need: .keys, place: .onExecution)
        case .compact, .format, .archive: AccessRule(need: .root, place: .onExecution)
        case .watch: AccessRule(need: .keys, place: .onReading)
        case .leaseGrant: AccessRule(need: .user, place: .onExecution)
        case .leaseRevoke, .leaseKeepAlive, .leaseTimeToLive:
            AccessRule(need: .keys, place: .onExecution)
        case .leaseLeases: AccessRule(need: .keys, place: .onReading)
        case .memberList: AccessRule(need: .user, place: .onReading)
        case .memberAdd, .memberRemove, .memberUpdate, .memberPromote:
            AccessRule(need: .root, place: .onExecution)
        case .alarm: AccessRule(need: .alarm, place: .onExecution)
        case .status: AccessRule(need: .user, place: .onArrivalAndReading)
        case .report: AccessRule(need: .user, place: .onArrival)
        case .hash, .hashKV, .snapshot, .query: AccessRule(need: .root, place: .onArrivalAndReading)
        case .defragment, .moveLeader, .downgrade: AccessRule(need: .root, place: .onArrival)
        case .authEnable, .authDisable, .userAdd, .userDelete, .userChangePassword, .userGrantRole,
            .userRevokeRole, .roleAdd, .roleDelete, .roleGrantPermission, .roleRevokePermission:
            AccessRule(need: .root, place: .onExecution)
        case .userList, .roleList: AccessRule(need: .root, place: .onReading)
        case .userGet, .roleGet: AccessRule(need: .rootOrOwn, place: .onReading)
        case .authStatus, .authenticate: AccessRule(need: .nothing, place: .onArrival)
        case .healthCheck, .healthWatch, .healthList: AccessRule(need: .nothing, place: .onArrival)
        // They are calls of others, each made with the caller's own credentials and checked as such.
        case .lock, .unlock, .campaign, .proclaim, .leader, .observe, .resign:
            AccessRule(need: .nothing, place: .onArrival)
        }
    }

    /// What a unary call ends with, or a stream, whose client's deadline passes first.
    ///
    /// Go's client repeats a call that ends by "context deadline exceeded" while it still has time by its own
    /// clock. So that is said, as by etcd, only of what changes nothing.
    package var overdueError: EtcdError {
        switch self {
        case .unlock, .proclaim, .resign: .timeout
        default:
            kind == .unary && access.place == .onExecution ? .timeout : .contextDeadlineExceeded
        }
    }
}
