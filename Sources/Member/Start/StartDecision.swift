// StartDecision.swift: what a start does, as one pure function of the disk, the flags and what peers say.
// Belongs here: the decision. Never here: reading files, asking peers, the texts of refusals.
// The rule above all others: never serve an empty or older store while there is any evidence of newer data.

/// Why a member does not start.
package enum StartRefusal: CaseIterable, Sendable {
    case unmounted, duplicateStore, unfinishedRestore, identityMissing, logMissing, storeDeleted
    case migrationInterrupted, etcdBesideStore, etcdDatabaseMissing, etcdWALMissing, strayWAL
    case twoWALs, refusedBefore
}

/// What a start does.
package enum StartDecision: Equatable, Sendable {
    /// Opens the store that is there.
    case restart
    /// Builds a store from etcd's data, together with the other members.
    case migrate
    /// The disk has nothing: the peers decide.
    case askPeers
    case refuse(StartRefusal)

    /// Decides; it reads and writes nothing.
    package init(_ facts: StartFacts) {
        switch facts.store {
        case .unmounted: self = .refuse(.unmounted)
        case .duplicate: self = .refuse(.duplicateStore)
        case .unfinished: self = .refuse(.unfinishedRestore)
        case .identityMissing: self = .refuse(.identityMissing)
        case .logMissing: self = .refuse(.logMissing)
        case .member:
            switch facts.etcd {
            case .none, .unused, .migrated, .strayWAL: self = .restart
            case .complete, .databaseMissing, .walMissing, .twoWALs:
                self = .refuse(.etcdBesideStore)
            }
        case .none, .refused, .deleted, .migrating: self = Self.withoutStore(facts)
        }
    }

    private static func withoutStore(_ facts: StartFacts) -> StartDecision {
        // etcd's files are older than the store that was made of them.
        if facts.store == .deleted, !facts.joins { return .refuse(.storeDeleted) }
        switch facts.etcd {
        case .complete, .migrated:
            return facts.store == .deleted ? .refuse(.storeDeleted) : .migrate
        case .databaseMissing: return .refuse(.etcdDatabaseMissing)
        case .walMissing: return .refuse(.etcdWALMissing)
        case .twoWALs: return .refuse(.twoWALs)
        case .strayWAL where !facts.joins: return .refuse(.strayWAL)
        case .none, .unused, .strayWAL: break
        }
        if facts.store == .migrating { return .refuse(.migrationInterrupted) }
        return .askPeers
    }
}
