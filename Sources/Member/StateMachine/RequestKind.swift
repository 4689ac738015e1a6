// RequestKind.swift: the single table that classifies requests by type.
// Belongs here: one line for each case of `ReplicaRequest.Body`. Never here: handling requests (Replica.swift,
// Executor.swift), access requirements (Auth/AccessTable.swift).

internal import Etcd

/// The traits of a request type; a few bytes, computed on demand.
package struct RequestKind: Equatable, Sendable {
    fileprivate struct Traits: OptionSet, Sendable {
        let rawValue: UInt8

        static let logged = Traits(rawValue: 1)
        static let leases = Traits(rawValue: 2)
        static let highPriority = Traits(rawValue: 4)
        static let keys = Traits(rawValue: 8)
        static let members = Traits(rawValue: 16)
    }

    /// The API method whose access rule the executor checks; nil if no method's rule applies, as for internal requests.
    let method: Method?
    /// The label for etcd's apply duration metric; nil if etcd does not time this request.
    let operation: ApplyOperation?
    private let traits: Traits

    fileprivate init(_ method: Method?, traits: Traits, timed operation: ApplyOperation? = nil) {
        self.method = method
        self.operation = operation
        self.traits = traits
    }

    /// Whether the request goes through the log.
    package var isLogged: Bool { traits.contains(.logged) }
    /// Whether the leader serves the request from memory, without a log entry.
    var isLeaseQuery: Bool { traits.contains(.leases) }
    /// Whether the request may change the membership; such a request gets its own batch.
    package var changesMembers: Bool { traits.contains(.members) }
    /// Whether the request changes or reveals keys.
    var concernsKeys: Bool { traits.contains(.keys) }

    /// Whether the request may use the queue capacity that is reserved for surviving or ending an overload.
    ///
    /// - High priority, because clients depend on them: keepalives and token renewals (or every lock and login is lost
    ///   and all clients reconnect at once), lease revocations (they free locks), requests between members, and read
    ///   indexes (each event loop has only tens at a time; see `ReadBatcher`).
    /// - High priority, because operators end an overload or an alarm with them: compaction, alarms, membership,
    ///   leadership transfer, and auth changes, which can lock out the offending client.
    /// - Normal priority: logins already cost a password hash and can wait. Lease lists and TTL queries keep nothing
    ///   alive. Deletions need no reserve: over quota, refusing a put is cheap, so the queue drains quickly.
    package var isHighPriority: Bool { traits.contains(.highPriority) }
}

extension ReplicaRequest.Body {
    package var kind: RequestKind {
        switch self {
        case .put: RequestKind(.put, traits: [.logged, .keys], timed: .put)
        case .deleteRange: RequestKind(.deleteRange, traits: [.logged, .keys], timed: .deleteRange)
        case .txn: RequestKind(.txn, traits: [.logged, .keys], timed: .txn)
        case .compact: RequestKind(.compact, traits: [.logged, .highPriority], timed: .compaction)
        case .leaseGrant: RequestKind(.leaseGrant, traits: .logged, timed: .leaseGrant)
        case .leaseRevoke:
            RequestKind(.leaseRevoke, traits: [.logged, .highPriority, .keys], timed: .leaseRevoke)
        case .leaseKeepAlive: RequestKind(.leaseKeepAlive, traits: [.leases, .highPriority])
        case .leaseTimeToLive(let request):
            RequestKind(.leaseTimeToLive, traits: request.keys ? [.leases, .keys] : .leases)
        case .leaseLeases: RequestKind(.leaseLeases, traits: [.leases, .keys])
        case .alarm: RequestKind(.alarm, traits: [.logged, .highPriority], timed: .alarm)
        case .memberAdd: RequestKind(.memberAdd, traits: [.logged, .highPriority, .members])
        case .memberRemove: RequestKind(.memberRemove, traits: [.logged, .highPriority, .members])
        case .memberUpdate: RequestKind(.memberUpdate, traits: [.logged, .highPriority, .members])
        case .memberPromote:
            RequestKind(.memberPromote, traits: [.logged, .highPriority, .members])
        case .publishMember, .memberReplace, .declareMembers, .assignVotes:
            RequestKind(nil, traits: [.logged, .highPriority, .members])
        case .auth(.login): RequestKind(.authenticate, traits: .logged)
        case .auth(let command): RequestKind(command.method, traits: [.logged, .highPriority])
        case .control(.ca(let request)) where request.action == .admit && !request.name.isEmpty:
            RequestKind(nil, traits: [.logged, .highPriority, .members])
        case .control(let request):
            RequestKind(
                request.method, traits: request.isHighPriority ? [.logged, .highPriority] : .logged)
        case .follow: RequestKind(nil, traits: [.logged, .highPriority])
        case .v2: RequestKind(nil, traits: .logged)
        case .moveLeader: RequestKind(.moveLeader, traits: .highPriority)
        case .defragment: RequestKind(.defragment, traits: .highPriority)
        case .loginUsed, .readIndex, .subscribe: RequestKind(nil, traits: .highPriority)
        }
    }

    /// Whether keys are the only state that this kind of request can change.
    var changesOnlyKeys: Bool {
        switch self {
        case .put, .deleteRange, .txn: true
        default: false
        }
    }

    package var isKeepAlive: Bool {
        if case .leaseKeepAlive = self { true } else { false }
    }
}
