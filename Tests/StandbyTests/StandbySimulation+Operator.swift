// StandbySimulation+Operator.swift: the life of a standby: accidents of its source, and promotions.
// Belongs here: operators' actions, and what each must cause. Never here: the invariants (StandbySimulation.swift).

import Calls
import Raft
import Storage
import TestSupport

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

extension StandbySimulation {
    func runLife() throws {
        try awaitPhase(.following)
        let backup = try source.backUp()
        try followThroughFaults()
        switch random(3) {
        case 0: try pointAtWrongSource()
        case 1: try restoreSource(from: backup)
        default: try overtakeByCompaction()
        }
        try followThroughFaults()
        try refuseEarlyPromotions()
        try random(3) == 0 ? forcePromotion() : promote()
    }

    private func awaitPhase(_ phase: StandbyRecord.Phase) throws {
        try run(until: "phase \(phase.name)") { try standby.record().phase == phase }
    }

    private func followThroughFaults() throws {
        (writes, faults.source) = (true, true)
        try run(milliseconds: 6000)
        (writes, faults.source) = (false, false)
        try run(milliseconds: 3000)
        try run(until: "equal state") {
            let (theirs, ours) = (try source.newest.content(), try standby.newest.content())
            return (theirs.revision, theirs.keys, theirs.leases) == (
                ours.revision, ours.keys, ours.leases
            )
        }
        try require(try standby.record().phase == .following, "the standby stopped without a cause")
    }

    /// Repeats a request, as an operator would, until it has a result.
    @discardableResult
    private func command(_ action: StandbyRequest.Action) throws -> StandbyRecord {
        if action == .promote { try command(.check) }
        let request = StandbyRequest.with {
            ($0.action, $0.quietMilliseconds, $0.renewalSeconds, $0.bump) = (action, 1000, 1, 1000)
        }
        for _ in 0..<100 {
            let call = standby.call(.standby, request, on: random(3))
            try run(milliseconds: 200)
            guard let response = try call.messages.first.map(StandbyResponse.init(decoding:)) else {
                continue
            }
            guard response.isAccepted, ![.force, .promote].contains(action) else {
                return response.record
            }
            try run(until: "result of a task") {
                try standby.record().task.isFinished
                    || standby.newest.status.term.rawValue > response.header.raftTerm
            }
            if try standby.record().task.isFinished { return try standby.record() }
        }
        throw ModelFailure("no command has a result")
    }

    // MARK: accidents

    private func pointAtWrongSource() throws {
        let right = source
        (isTrusted, source) = (
            false, try SimulatedSite(clusterID: random(2) == 0 ? Self.sourceID : 0xc3)
        )
        try expectStop()
        (isTrusted, source) = (true, right)
        try command(.resume)
        try awaitPhase(.following)
    }

    /// The restored source has the same cluster ID, and passes the standby's revision before it can be reached.
    private func restoreSource(from backup: [FaultyDisk]) throws {
        (isTrusted, source) = (false, try SimulatedSite(clusterID: Self.sourceID, stored: backup))
        passStandby()
        try expectStop()
        try replaceData()
    }

    private func overtakeByCompaction() throws {
        isLinkUp = false
        try run(milliseconds: 500)
        source.call(.deleteRange, DeleteRangeRequest.with { ($0.key, $0.rangeEnd) = ("k", "k5") })
        passStandby()
        compactSource()
        isLinkUp = true
        try expectStop()
        try replaceData()
    }

    private func passStandby() {
        for number in source.newest.status.revision...standby.newest.status.revision + 3 {
            source.call(.put, PutRequest.with { $0.key = Bytes("new\(number)") })
        }
    }

    private func compactSource() {
        source.call(
            .compact, CompactionRequest.with { $0.revision = source.newest.status.revision })
    }

    private func expectStop() throws {
        let before = try standby.newest.content()
        try awaitPhase(.stopped)
        try require(try command(.resume).phase == .stopped, "the standby follows another history")
        try require(
            try command(.promote).phase == .stopped, "a stopped standby was promoted without force")
        let after = try standby.newest.content()
        try require(
            (before.keys, before.leases) == (after.keys, after.leases),
            "a stopped standby has changed")
    }

    private func replaceData() throws {
        let (revision, timeline) = (standby.newest.status.revision, try timeline())
        compactSource()
        isTrusted = true
        try command(.replace)
        try awaitPhase(.following)
        try require(try standby.record().gapStart == revision, "the gap is not recorded")
        try require(
            try self.timeline()?.parent == timeline?.id, "the new data has no timeline of its own")
    }

    private func timeline() throws -> StoreTimeline? {
        try standby.newest.read { (keys, _) throws(StorageError) in
            try StoreTimeline(storedOn: keys.connection)
        }
    }

    // MARK: promotions

    private func refuseEarlyPromotions() throws {
        writes = true
        try require(
            try command(.promote).phase == .following, "promoted while the source was written")
        (writes, faults.standby) = (false, random(2) == 0)
        try run(milliseconds: 1000 * UInt64(Self.lockSeconds))
        try require(try command(.promote).phase == .following, "promoted while a lease was renewed")
        renews = false
    }

    private func promote() throws {
        if random(2) == 0 { source.call(.standby, StandbyRequest.with { $0.action = .demote }) }
        try run(until: "promotion") { try command(.promote).phase == .promoted }
        let revision = try standby.record().promotedRevision
        try require(
            try standby.newest.content().keys == history[revision], "the promotion lost a change")
        try checkPrimary(revision: revision)
    }

    private func forcePromotion() throws {
        isLinkUp = false
        let (revision, timeline) = (standby.newest.status.revision, try timeline())
        try command(.force)
        try require(
            try self.timeline()?.parent == timeline?.id, "a forced promotion kept its timeline")
        try checkPrimary(revision: revision + 1000)
    }

    private func checkPrimary(revision: Int64) throws {
        faults.standby = false
        try command(.force)
        try command(.promote)
        try run(milliseconds: 3000)
        try require(
            standby.newest.status.revision == revision,
            "a second promotion or an early expiry changed keys")
        try run(until: "expiry of the lock") { try standby.newest.content().keys["lock"] == nil }
        try require(
            standby.call(.put, PutRequest.with { $0.key = "k" }).status == .ok,
            "the primary refuses a put")
        try require(try standby.newest.integrity() == "ok", "the database is corrupt")
    }
}
