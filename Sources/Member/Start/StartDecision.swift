// StartDecision.swift: the startup decision, as a pure function of the disk, the flags and the peers' responses.
// Belongs here: the decision. Never here: reading files, querying peers, error messages.
// The overriding rule: never serve an empty or older store while there is any evidence of newer data.
// Source: the table in Startup.md. StartDecisionTests.swift compares it with this code for every input.

/// Why a member does not start.
package enum StartRefusal: Equatable, Sendable {
    /// Martlet's own files are incomplete or ambiguous, or they record that peers rejected this member or its data.
    case store(StoreFinding)
    /// etcd's files are incomplete or ambiguous.
    case etcd(EtcdFinding)
    /// Martlet and etcd both have data.
    case twoStores
    /// The peers' responses contradict the flags.
    case peers(PeerFinding)
}

/// The action that a member takes at startup.
package enum StartDecision: Equatable, Sendable {
    /// Opens the existing store.
    case restart
    /// Builds a store from the data of etcd or k8s-dqlite, together with the other members.
    case migrate
    /// Queries the peers and decides again, because there is no local data to serve.
    case askPeers
    /// Starts as an initial member of a new cluster; it votes only after the other initial members' responses allow it.
    case bootstrap
    /// Joins under the id of a member that was added but has never started.
    case join
    /// Requests a new member id to replace an id whose data is lost.
    case rejoin
    case refuse(StartRefusal)

    package init(_ facts: StartFacts) {
        #if SIMULATION
            let facts = StartBug.distorting(facts)
        #endif
        switch facts.store {
        case .unmounted, .duplicate, .diverged, .unfinished, .identityMissing, .logMissing:
            self = .refuse(.store(facts.store))
        case .member, .superseded: self = Self.withStore(facts)
        case .migrating where facts.source == .k8sDqlite: self = .migrate
        case .none, .refused, .deleted, .migrating: self = Self.withoutStore(facts)
        }
    }

    private static func withStore(_ facts: StartFacts) -> StartDecision {
        switch facts.etcd {
        case .complete, .databaseMissing, .walMissing, .twoWALs: .refuse(.twoStores)
        case .none, .unused, .migrated, .strayWAL:
            facts.store == .member ? .restart : withoutData(facts)
        }
    }

    private static func withoutStore(_ facts: StartFacts) -> StartDecision {
        switch facts.etcd {
        case .complete, .migrated:
            // If the migrated store was deleted, migrating etcd's old files again would lose every write made since.
            facts.store == .deleted ? .refuse(.store(.deleted)) : .migrate
        case .databaseMissing, .walMissing, .twoWALs: .refuse(.etcd(facts.etcd))
        // Peers refused this member as an initial member, so a cluster exists. Discovery finds that cluster, and the
        // decision is then made again with the flags that discovery produces.
        case _ where facts.store == .refused && facts.source != .flags: .askPeers
        case .strayWAL where !facts.joins: .refuse(.etcd(.strayWAL))
        case .none, .unused, .strayWAL:
            facts.store == .migrating ? .refuse(.store(.migrating)) : withoutData(facts)
        }
    }

    /// Decides for a member that has no usable data.
    ///
    /// It may bootstrap only if the disk shows no earlier store. Joining is always safe: the cluster supplies the data.
    private static func withoutData(_ facts: StartFacts) -> StartDecision {
        guard facts.joins || facts.store == .none else { return .refuse(.store(facts.store)) }
        return switch (facts.peers, facts.joins) {
        case (.notAsked, _), (.unconfirmed, true): .askPeers
        case (.noData, false), (.unstarted, false), (.unconfirmed, false): .bootstrap
        case (.unstarted, true): .join
        case (.started, true): .rejoin
        case (.noData, true), (.started, false), (.removed, _), (.migrating, _), (.otherCluster, _):
            .refuse(.peers(facts.peers))
        }
    }
}
