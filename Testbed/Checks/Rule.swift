// Rule.swift: the client bugs that the testbed detects, with the consequence and the usual fix of each.
// Belongs here: names and texts. Never here: detection (the checkers of this folder).

enum Rule: String, CaseIterable {
    case watchNotResumed = "watch-not-resumed"
    case watchGap = "watch-gap"
    case noListAfterCompaction = "no-list-after-compaction"
    case futureRevision = "future-revision"
    case staleWatch = "stale-watch"
    case deadConnection = "dead-connection"
    case renewalStopped = "renewal-stopped"
    case deadLeaseUsed = "dead-lease-used"
    case leaseNotReplaced = "lease-not-replaced"
    case writeWithoutLock = "write-without-lock"
    case writeRepeated = "write-repeated"
    case rivalEvicted = "rival-evicted"
    case lostUpdate = "lost-update"
    case noProgress = "no-progress"
    case noNewLogin = "no-new-login"
    case clientExited = "client-exited"
    case noFailover = "no-failover"
    case retryStorm = "retry-storm"
    case staleView = "stale-view"
    case viewRegressed = "view-regressed"
    case twoLeaders = "two-leaders"
    case noLeader = "no-leader"

    /// A built-in scenario that exercises the rule.
    var scenario: String? {
        switch self {
        case .watchNotResumed, .watchGap: "restart"
        case .noListAfterCompaction: "compaction"
        case .futureRevision: "restore"
        case .staleWatch: "partition"
        case .deadConnection: "blackhole"
        case .renewalStopped: "keepalive"
        case .deadLeaseUsed, .leaseNotReplaced: "lease"
        case .writeWithoutLock, .rivalEvicted: "lock"
        case .writeRepeated: "lost-response"
        case .lostUpdate: "conflict"
        case .noProgress: "quorum"
        case .noNewLogin: "token"
        case .clientExited: nil
        case .noFailover: "failover"
        case .retryStorm: "outage"
        case .staleView: "busy, with --view"
        case .viewRegressed: "stale, with --view"
        case .twoLeaders, .noLeader: "leaders, with --copies and --leads"
        }
    }

    var consequence: String {
        switch self {
        case .watchNotResumed: "The client keeps running on old data and sees no further change."
        case .watchGap, .noListAfterCompaction:
            "The client's view of the keys stays wrong until they change again."
        case .futureRevision:
            "The client sees no change until the cluster reaches its old revision."
        case .staleWatch: "The client uses old data for as long as the partition lasts."
        case .deadConnection:
            "The client hangs for as long as a member or proxy is frozen, and after a host failure until TCP gives up."
        case .renewalStopped: "The lease expires and its keys disappear, although the client runs."
        case .deadLeaseUsed: "Every request with the lease fails, and its keys never return."
        case .leaseNotReplaced: "The client runs, but its registration is gone until it restarts."
        case .writeWithoutLock: "Two clients can act as the holder and overwrite each other."
        case .writeRepeated:
            "The write takes effect twice, or the client believes that a successful write failed."
        case .rivalEvicted: "The new holder loses its lock without knowing, so two clients hold it."
        case .lostUpdate: "Another client's write is overwritten unnoticed."
        case .noProgress: "The program runs, but its work has stopped."
        case .noNewLogin: "Every request fails until the client restarts."
        case .clientExited: "The program runs, but the work of that process has stopped."
        case .noFailover:
            "The failure of one member stops the program, although the cluster serves."
        case .retryStorm: "Many such clients overload a cluster that is trying to recover."
        case .staleView: "The program acts on data that the store no longer has."
        case .viewRegressed:
            "The program undoes a change, or takes a former leader for the present one."
        case .twoLeaders: "Two copies act at once, and can overwrite each other's work."
        case .noLeader: "The service stays down, although a copy could take over."
        }
    }

    var fix: String {
        switch self {
        case .watchNotResumed:
            "Whenever a watch ends, watch again from the next revision, or list first if that is compacted."
        case .watchGap:
            "Start each watch at the revision after the last one received, or after that of the list's first page."
        case .noListAfterCompaction:
            "After a compaction error, list the keys again and watch from the list's revision plus one."
        case .futureRevision:
            "If a response's revision is below the last one received, list again and start a new watch."
        case .staleWatch:
            "Send the metadata `hasleader: true` (in Go, clientv3.WithRequireLeader), and try another member on error."
        case .deadConnection:
            "Enable gRPC keepalive pings (in Go, DialKeepAliveTime and DialKeepAliveTimeout), or set read timeouts."
        case .renewalStopped:
            "Renew each lease, and retry a failed renewal at once on a new stream."
        case .deadLeaseUsed, .leaseNotReplaced:
            "When a renewal returns a TTL of 0, grant a new lease and write all of its keys again."
        case .writeWithoutLock:
            "Write in a transaction that compares the lock key's create revision (in Go, Mutex.IsOwner)."
        case .writeRepeated:
            "After an error with an unknown outcome, find out whether the write took effect, such as by an ID in it."
        case .rivalEvicted:
            "Release or refresh a lock in a transaction that compares its key's create revision."
        case .lostUpdate:
            "Write in a transaction that compares the key's mod revision, and read again if it fails."
        case .noProgress:
            "Retry after an error. If the program sends requests only rarely, raise --grace."
        case .noNewLogin: "On Unauthenticated, log in again and repeat the request."
        case .clientExited: "Handle the error in that process, or restart the process."
        case .noFailover: "After an error or a timeout, try the next endpoint."
        case .retryStorm: "Pause after each failure, and lengthen the pause (exponential backoff)."
        case .staleView:
            "Apply every event of each response, and replace all keys with the result of each new list."
        case .viewRegressed:
            "Read linearizably, or discard a response whose revision is below the last one received."
        case .twoLeaders:
            "Stop leading once the TTL has passed since the last successful renewal was sent."
        case .noLeader:
            "Attach the leader's key to a lease, and campaign again whenever that key disappears."
        }
    }
}
