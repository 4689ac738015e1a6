// StandbySimulation+Rollback.swift: a promoted standby returns to its source, through faults at every step.
// Belongs here: the operator, the faults, and the final comparison. Never here: clients (RelayClients.swift).
// The former source, which nobody has written since the promotion, plays the restored etcd.

import Calls
import Raft
import Storage

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

extension StandbySimulation {
    enum RollbackAccident: UInt64, CaseIterable {
        case none, kills, lateRevision, directWrite, disorder
    }

    func runRollback(_ accident: RollbackAccident) throws {
        let clients = try promoteBesideSource()
        isLinkUp = false
        try command(.startRollback)
        for _ in 0..<(accident == .disorder ? 20 : 1) { createAndDelete() }
        standby.call(
            .leaseGrant,
            LeaseGrantRequest.with {
                $0.id = 99
                $0.ttl = 3000
            })
        writesToStandby = true
        clients.isIdle = false
        try run(milliseconds: 3000)
        standby.call(.compact, CompactionRequest.with { $0.revision = clients.watchedRevision })
        try run(milliseconds: 1000)
        isLinkUp = true
        renews = false
        clients.resetMeasures()
        switch accident {
        case .none: network.delays[.txn] = 50
        case .kills:
            faults = (true, true)
            faultsUnderHold = 1
            try run(milliseconds: 4000)
            faults = (false, false)
        case .lateRevision: network.slowWrite = (3000, true)
        case .disorder:
            network.disturbsReplay = true
            try run(milliseconds: 20_000)
            network.disturbsReplay = false
        case .directWrite:
            // Only another member can find that out.
            cutOffMember = standby.world.leader
            source.call(.put, PutRequest.with { $0.key = "direct" })
            try run(until: "refusal") {
                try require(
                    try !standby.record().rollback.isVerified, "the rollback accepts a used etcd")
                return try !standby.record().rollback.isActive
            }
            return try clients.verify(isForced: false)
        }
        try run(until: "rollback") {
            let record = try standby.record()
            try require(
                record.relays || record.rollback.isActive,
                "the rollback has ended: \(record.rollback.reason)")
            guard record.rollback.stage == .ready else { return record.relays }
            return try command(.switchBack).relays
        }
        try checkRolledBack(clients, allowsFailures: accident == .kills)
    }

    /// Afterward, no condition on keys tells the state from the one before.
    private func createAndDelete() {
        standby.call(.put, PutRequest.with { $0.key = "brief" })
        standby.call(.deleteRange, DeleteRangeRequest.with { $0.key = "brief" })
    }

    private func promoteBesideSource() throws -> RelayClients {
        writes = false
        isTrusted = false
        history = [:]
        faults.standby = false
        network.jitters = false
        try run(until: "copy") { try standby.record().phase == .following }
        source.call(.standby, StandbyRequest.with { $0.action = .demote })
        try run(until: "promotion") { try command(.promote).phase == .promoted }
        source.call(.standby, StandbyRequest.with { $0.action = .cancelDemotion })
        // This makes it forget its former source, which a rollback would not accept.
        standby.call(.standby, StandbyRequest.with { $0.action = .demote })
        standby.call(.standby, StandbyRequest.with { $0.action = .cancelDemotion })
        let clients = RelayClients(self)
        self.clients = clients
        clients.usesSource = false
        clients.isIdle = true
        return clients
    }

    private func checkRolledBack(_ clients: RelayClients, allowsFailures: Bool) throws {
        writesToStandby = false
        clients.usesSource = true
        try run(milliseconds: 3000)
        clients.isIdle = true
        try run(until: "equal keys") {
            try require(try standby.record().relays, "the standby has stopped")
            return try source.newest.content().keys == standby.newest.content().keys
        }
        try require(
            allowsFailures || clients.failureCount == 0,
            "\(clients.failureCount) requests have failed")
        let content = try source.newest.content()
        try require(content.keys["lock"] != nil && content.leases[99] != nil, "a lease is lost")
        try require(content.keys["brief"] == nil, "a deleted key has returned")
        try clients.verify(isForced: false)
    }
}
