// RequestKind.swift: what each request is, whatever it asks for in particular: the one table of that.
// Belongs here: one line for each case of `ReplicaRequest.Body`. Never here: what becomes of them (Replica.swift,
// Executor.swift), what their methods need of a caller (Auth/AccessTable.swift).

internal import Etcd

/// What a request is; a few bytes, made anew wherever somebody asks.
package struct RequestKind: Equatable, Sendable {
    fileprivate struct Traits: OptionSet, Sendable {
        let rawValue: UInt8

        /// Goes through the log.
        static let logged = Traits(rawValue: 1)
        /// The leader answers it from memory.
        static let leases = Traits(rawValue: 2)
        /// May use the places that are kept for what ends a storm, or keeps others from harm in it.
        static let highPriority = Traits(rawValue: 4)
        /// Keys are other ones afterwards, or are told.
        static let keys = Traits(rawValue: 8)
        /// May change who the members are.
        static let members = Traits(rawValue: 16)
    }

    /// The method whose need a request of the log, or about leases, has; nil: members send it on their own, and
    /// no client can.
    let method: Method?
    /// What it counts as where etcd measures times; nil where it does not.
    let operation: ApplyOperation?
    private let traits: Traits

    fileprivate init(_ method: Method?, _ traits: Traits, timed operation: ApplyOperation? = nil) {
        self.method = method
        self.operation = operation
        self.traits = traits
    }

    /// Whether it goes through the log.
    package var isLogged: Bool { traits.contains(.logged) }
    /// Whether the leader answers it from memory, without an entry.
    var isLeaseQuery: Bool { traits.contains(.leases) }
    /// Whether it may change who the members are: such a request is a batch by itself.
    package var changesMembers: Bool { traits.contains(.members) }
    /// Whether keys are other ones afterwards, or are told.
    var concernsKeys: Bool { traits.contains(.keys) }

    /// Whether it may use the places that are kept for what ends a storm, or keeps others from harm in it.
    ///
    /// - Vital is what others depend on while the queue is full: leases kept alive and tokens renewed (else every
    ///   lock and every login is lost, and all clients begin anew at once); leases that end, which free locks; what
    ///   members do for each other; read indexes, of which each loop has some tens at a time (`ReadBatcher`).
    /// - Vital is what an operator ends a storm or an alarm with: compaction, alarms, members, leadership, and users
    ///   and permissions: whoever storms can be shut out.
    /// - Not vital is what clients storm with. Logins: each costs a hash already, and a client that has to wait for one
    ///   is not worse off. Deletions: they are ordinary writes; at a used-up quota the queue is as free as ever, for
    ///   puts are refused when they are carried out, and don't wait for anything. Lists and times of leases: they only
    ///   read, and keep nothing alive.
    package var isHighPriority: Bool { traits.contains(.highPriority) }
}

extension ReplicaRequest.Body {
    /// What the request is.
    package var kind: RequestKind {
        switch self {
        case .put: RequestKind(.put, [.logged, .keys], timed: .put)
        case .deleteRange: RequestKind(.deleteRange, [.logged, .keys], timed: .deleteRange)
        case .txn: RequestKind(.txn, [.logged, .keys], timed: .txn)
        case .compact: RequestKind(.compact, [.logged, .highPriority], timed: .compaction)
        case .leaseGrant: RequestKind(.leaseGrant, .logged, timed: .leaseGrant)
        case .leaseRevoke:
            RequestKind(.leaseRevoke, [.logged, .highPriority, .keys], timed: .leaseRevoke)
        case .leaseKeepAlive: RequestKind(.leaseKeepAlive, [.leases, .highPriority])
        case .leaseTimeToLive(let request):
            RequestKind(.leaseTimeToLive, request.keys ? [.leases, .keys] : .leases)
        case .leaseLeases: RequestKind(.leaseLeases, [.leases, .keys])
        case .alarm: RequestKind(.alarm, [.logged, .highPriority], timed: .alarm)
        case .memberAdd: RequestKind(.memberAdd, [.logged, .highPriority, .members])
        case .memberRemove: RequestKind(.memberRemove, [.logged, .highPriority, .members])
        case .memberUpdate: RequestKind(.memberUpdate, [.logged, .highPriority, .members])
        case .memberPromote: RequestKind(.memberPromote, [.logged, .highPriority, .members])
        case .publishMember, .memberReplace, .declareMembers:
            RequestKind(nil, [.logged, .highPriority, .members])
        case .auth(.login): RequestKind(.authenticate, .logged)
        case .auth(let command): RequestKind(command.method, [.logged, .highPriority])
        case .format: RequestKind(.format, [.logged, .highPriority])
        case .archive(let request):
            RequestKind(request.action.isInternal ? nil : .archive, .logged)
        case .v2: RequestKind(nil, .logged)
        case .moveLeader: RequestKind(.moveLeader, .highPriority)
        case .defragment: RequestKind(.defragment, .highPriority)
        case .loginUsed, .readIndex, .subscribe: RequestKind(nil, .highPriority)
        }
    }

    /// Whether it has no effect unless it changes a key.
    var changesOnlyKeys: Bool {
        switch self {
        case .put, .deleteRange, .txn: true
        default: false
        }
    }

    /// Whether it only gives a lease its time again.
    package var isKeepAlive: Bool {
        if case .leaseKeepAlive = self { true } else { false }
    }
}
