// StartDecision.swift: what a start does, as one pure function of the disk, the flags and what peers say.
// Belongs here: the decision. Never here: reading files, asking peers, the texts of refusals.
// The rule above all others: never serve an empty or older store while there is any evidence of newer data.
// Source: the table in Startup.md, which StartDecisionTests.swift compares with this for every input.

/// Why a member does not start.
package enum StartRefusal: Equatable, Sendable {
    /// Martlet's own files are incomplete or ambiguous, or record a peer's evidence.
    case store(StoreFinding)
    /// etcd's files are incomplete or ambiguous.
    case etcd(EtcdFinding)
    /// Martlet and etcd both have data.
    case twoStores
    /// What the peers say does not fit the flags.
    case peers(PeerFinding)
}

/// What a start does.
package enum StartDecision: Equatable, Sendable {
    /// Opens the store that is there.
    case restart
    /// Builds a store from the data of etcd or k8s-dqlite, together with the other members.
    case migrate
    /// The disk has nothing to serve: asks the peers, and decides again.
    case askPeers
    /// Becomes an initial member, which votes only once `BootstrapVerdict` allows it.
    case bootstrap
    /// Takes the place of a member that was added and has never started.
    case join
    /// Asks for a new id in place of one whose data is lost.
    case rejoin
    case refuse(StartRefusal)

    /// Decides; it reads and writes nothing.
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
            // etcd's files are older than the store that was made of them.
            facts.store == .deleted ? .refuse(.store(.deleted)) : .migrate
        case .databaseMissing, .walMissing, .twoWALs: .refuse(.etcd(facts.etcd))
        // Discovery looks for the running cluster, and the member decides again with the flags that this yields.
        case _ where facts.store == .refused && facts.source != .flags: .askPeers
        case .strayWAL where !facts.joins: .refuse(.etcd(.strayWAL))
        case .none, .unused, .strayWAL:
            facts.store == .migrating ? .refuse(.store(.migrating)) : withoutData(facts)
        }
    }

    /// Bootstrapping needs a clean disk; joining is safe whatever was lost, because a quorum then supplies the data.
    private static func withoutData(_ facts: StartFacts) -> StartDecision {
        guard facts.joins || facts.store == .none else { return .refuse(.store(facts.store)) }
        return switch (facts.peers, facts.joins) {
        case (.notAsked, _), (.unconfirmed, true): .askPeers
        case (.silent, false), (.unstarted, false), (.unconfirmed, false): .bootstrap
        case (.unstarted, true): .join
        case (.started, true): .rejoin
        case (.silent, true), (.started, false), (.removed, _), (.migrating, _), (.otherCluster, _):
            .refuse(.peers(facts.peers))
        }
    }
}
