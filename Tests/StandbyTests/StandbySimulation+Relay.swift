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
        writes = false
        isTrusted = false
        history = [:]
        faults.standby = false
        try run(until: "forwarding") { try command(.startRelay).relays }
        let clients = RelayClients(self)
        self.clients = clients
        renews = false
        faults = (true, true)
        network.slowWrite = (0, true)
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
        if accident == 2 { network.slowWrite = (9000, true) }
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

    /// One lasting fault after another, none of which may stop the writes for long.
    func runOutages() throws {
        writes = false
        isTrusted = false
        history = [:]
        faults.standby = false
        network.jitters = false
        let copy = try SimulatedSite(clusterID: Self.sourceID, stored: try source.backUp())
        try run(until: "relay") { try command(.startRelay).relays }
        // The copy has the source's ID, term and revision.
        network.stray = (((standby.world.leader ?? 0) + 1) % 3, copy)
        let clients = RelayClients(self)
        let revision = copy.newest.status.published.revision
        self.clients = clients
        clients.usesSource = false
        clients.isIdle = true
        try run(milliseconds: 1000)
        clients.isIdle = false
        try run(milliseconds: 1500)
        try require(
            copy.newest.status.published.revision == revision,
            "a write has gone to a separate cluster")
        network.stray = nil

        func suffer(_ fault: String, outageMax: UInt64, _ set: (Bool) -> Void) throws {
            try run(milliseconds: 2500)
            clients.resetMeasures()
            set(true)
            try run(milliseconds: 9000)
            set(false)
            try require(
                clients.outageMilliseconds <= outageMax,
                "\(fault) has stopped writes for \(clients.outageMilliseconds) ms")
        }
        try suffer("a slow list of leases", outageMax: 1000) {
            network.delays[.leaseLeases] = $0 ? 4000 : nil
        }
        try suffer("a slow source", outageMax: 4000) {
            network.delays = $0 ? [.range: 1500, .put: 1500] : [:]
        }
        try require(
            clients.failureCount == 0, "a slow source has failed \(clients.failureCount) requests")
        try suffer("a hung member", outageMax: 2500) {
            network.hungPort =
                $0 ? standby.newest.status.relay.condition.contact?.endpoint.port : nil
        }
        try suffer("a leader without a route", outageMax: 5000) {
            network.unroutedMember = $0 ? standby.world.leader : nil
        }
        addedUsersAgeSeconds = RelayRecord.usersAgeSecondsMax + 1
        try run(milliseconds: 500)
        let last = source.newest.status.published.revision
        try run(milliseconds: 1500)
        try require(
            source.newest.status.published.revision == last, "a write was relayed with old users")
        addedUsersAgeSeconds = 0
        try run(until: "write with current users") {
            source.newest.status.published.revision > last
        }
        try run(milliseconds: 2000)
        try clients.verify(isForced: false)
    }

    private func cutOver() throws -> StandbyRecord {
        let record = try command(.check)
        guard record.phase == .following, record.task.refusal.isEmpty else { return record }
        // A write is still open when the hold begins.
        network.slowWrite = (500, false)
        try run(until: "slow write") { network.slowWrite == nil }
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
        try standby.record().holdsWrites(inTerm: standby.newest.status.raft.term.rawValue)
    }

    /// Kills or isolates a member, or breaks a connection, at a random step of a promotion.
    func injectFaultUnderHold() throws {
        guard faultsUnderHold > 0, random(4) == 0, try isHolding() else { return }
        faultsUnderHold -= 1
        try injectFault(into: random(4) == 0 ? source : standby)
    }
}
