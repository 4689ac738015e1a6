// StandbySimulation+Relay.swift: a migration without cutting clients off, through faults at every step.
// Belongs here: the operator and the faults. Never here: the invariants (RelayClients.swift).

import Calls
import Raft

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

extension StandbySimulation {
    static let relayAccidentCount: UInt64 = 4

    func runRelay(accident: UInt64) throws {
        (writes, isTrusted, history, faults.standby) = (false, false, [:], false)
        try run(until: "forwarding") { try command(.startRelay).relays }
        let clients = RelayClients(self)
        (self.clients, renews) = (clients, false)
        (faults, clients.network.slowPut) = ((true, true), (0, true))
        try run(milliseconds: 6000)
        faults = (false, false)
        try run(milliseconds: 3000)
        if accident == 0 { return try forceWithOpenWrites(clients) }
        if accident == 1 {
            try run(milliseconds: 13_000)
            try require(try cutOver().phase == .following, "promoted despite direct writes")
        }
        clients.usesSource = false
        try run(until: "evidence") { try command(.check).task.refusal.isEmpty }
        // The write arrives long after its connection has broken.
        if accident == 2 { clients.network.slowPut = (9000, true) }
        faultsUnderHold = accident == 3 ? 2 : 0
        if accident == 1 {
            try require(
                try cutOver().phase == .promoted, "forwarded writes have prevented the promotion")
        }
        try run(until: "promotion") { try cutOver().phase == .promoted }
        try require(faultsUnderHold < 2, "no fault has hit a promotion")
        try run(milliseconds: accident == 2 ? 9000 : 3000)
        try require(try standby.newest.content().keys["lock"] != nil, "the lock has expired")
        try clients.verify(isForced: false)
    }

    private func cutOver() throws -> StandbyRecord {
        let record = try command(.check)
        guard record.phase == .following, record.task.refusal.isEmpty else { return record }
        // A write is still open when the hold begins.
        clients?.network.slowPut = (500, false)
        try run(until: "slow write") { clients?.network.slowPut == nil }
        return try command(.cutOver)
    }

    /// The source executes writes that the standby never receives.
    private func forceWithOpenWrites(_ clients: RelayClients) throws {
        clients.usesSource = false
        try run(milliseconds: 4000)
        isLinkUp = false
        try run(milliseconds: 1000)
        try command(.force)
        try run(milliseconds: 2000)
        try clients.verify(isForced: true)
    }

    func isHolding() throws -> Bool {
        try standby.record().holdsWrites(inTerm: standby.newest.status.term.rawValue)
    }

    /// Kills or isolates a member, or breaks a connection, at a random step of a promotion.
    func injectFaultUnderHold() throws {
        guard faultsUnderHold > 0, random(4) == 0, try isHolding() else { return }
        faultsUnderHold -= 1
        try injectFault(into: random(4) == 0 ? source : standby)
    }
}
