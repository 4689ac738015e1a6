// StandbySimulation+Operator.swift: the life of a standby: accidents of its source, and promotions.
// Belongs here: operators' actions, and what each must cause. Never here: the invariants (StandbySimulation.swift).

import Calls
import Raft
import SimulationDisk
import Storage

@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Standby

extension StandbySimulation {
    static let accidentCount: UInt64 = 7

    func runLife(accident: UInt64) throws {
        try awaitPhase(.following)
        let backup = try source.backUp()
        try followThroughFaults()
        switch accident {
        case 0: try pointAtWrongSource()
        case 1: try restoreSource(from: backup, compacts: false)
        case 2: try restoreSource(from: backup, compacts: true)
        case 3: try overtakeByCompaction(makesBackups: true)
        case 4: try overtakeByCompaction(makesBackups: false)
        case 5: try cutOffLeader()
        default: try disconnectDuringWrites()
        }
        try followThroughFaults()
        try refuseEarlyPromotions()
        try random(3) == 0 ? forcePromotion() : promote()
        try require(!calls.contains(.hashKV), "the standby has made the source scan its database")
    }

    func awaitPhase(_ phase: StandbyRecord.Phase) throws {
        try run(until: "phase \(phase.name)") { try standby.record().phase == phase }
    }

    private func followThroughFaults() throws {
        writes = true
        faults.source = true
        try run(milliseconds: 6000)
        writes = false
        faults.source = false
        try run(milliseconds: 3000)
        try run(until: "equal state") {
            let theirs = try source.newest.content()
            let ours = try standby.newest.content()
            return (theirs.revision, theirs.keys, theirs.leases) == (
                ours.revision, ours.keys, ours.leases
            )
        }
        try require(try standby.record().phase == .following, "the standby stopped without a cause")
    }

    /// Repeats a request, as an operator would, until it has a result.
    @discardableResult
    func command(_ action: StandbyRequest.Action) throws -> StandbyRecord {
        if action == .promote { try command(.check) }
        let request = StandbyRequest.with {
            $0.action = action
            $0.quietMilliseconds = 6000
            $0.renewalSeconds = 1
            $0.bump = 1000
            $0.derivesQuietPeriod = clients == nil
            $0.limitMilliseconds = action == .startRollback ? 3_600_000 : 10_000
            if clients != nil { $0.quietMilliseconds = 3000 }
        }
        for _ in 0..<100 {
            let call = standby.call(.standby, request, on: random(3))
            try run(milliseconds: 200)
            guard let response = try call.messages.first.map(StandbyResponse.init(decoding:)) else {
                continue
            }
            guard response.isAccepted, ![.force, .promote, .startRollback].contains(action) else {
                return response.record
            }
            try run(until: "result of a task") {
                try standby.record().task.isFinished
                    || standby.newest.status.raft.term.rawValue > response.header.raftTerm
            }
            if try standby.record().task.isFinished { return try standby.record() }
        }
        throw ModelFailure("no command has a result")
    }

    // MARK: accidents

    private func pointAtWrongSource() throws {
        let right = source
        isTrusted = false
        source = try SimulatedSite(clusterID: random(2) == 0 ? Self.sourceID : 0xc3)
        try expectStop()
        isTrusted = true
        source = right
        try command(.resume)
        try awaitPhase(.following)
    }

    /// The restored source has the same cluster ID, and passes the standby's revision before it can be reached.
    private func restoreSource(from backup: [SimulatedDisk], compacts: Bool) throws {
        isTrusted = false
        source = try SimulatedSite(clusterID: Self.sourceID, stored: backup)
        // A lower term reveals the restore before the standby looks at any key.
        if compacts, random(4) < 3 {
            try source.holdElections(untilTerm: standby.record().sourceTerm)
        }
        passStandby(by: Int64(1 + random(3)))
        if compacts { compactSource() }
        try expectStop()
        try replaceData()
    }

    private func overtakeByCompaction(makesBackups: Bool) throws {
        isLinkUp = false
        self.makesBackups = makesBackups
        try run(milliseconds: 500)
        source.call(
            .deleteRange,
            DeleteRangeRequest.with {
                $0.key = "k"
                $0.rangeEnd = "k5"
            })
        passStandby(by: Int64(1 + random(3)))
        compactSource()
        isLinkUp = true
        guard makesBackups else {
            try expectStop()
            return try replaceData()
        }
        let revision = standby.newest.status.published.revision
        try run(until: "resynchronization") { try standby.record().gapStart == revision }
        try require(backups.contains(revision), "the standby has replaced data without a backup")
        try awaitPhase(.following)
    }

    private func cutOffLeader() throws {
        faults.standby = false
        writes = true
        try run(milliseconds: 3000)
        cutOffMember = standby.world.leader
        let revision = source.newest.status.published.revision + 5
        try run(until: "other leader") { standby.newest.status.published.revision > revision }
        // Nobody reaches the source, so no member has a reason to take over.
        let term = standby.newest.status.raft.term
        isLinkUp = false
        cutOffMember = nil
        writes = false
        try run(milliseconds: 12_000)
        isLinkUp = true
        try run(until: "reconnection") { try standby.record().unreachableTerm == 0 }
        try require(
            standby.newest.status.raft.term == term,
            "an outage of the source has moved the leadership")
        faults.standby = true
    }

    private func disconnectDuringWrites() throws {
        isLinkUp = false
        writes = true
        try run(milliseconds: 5000)
        isLinkUp = true
        calls = []
        let revision = source.newest.status.published.revision
        try run(until: "catch-up") { standby.newest.status.published.revision >= revision }
        try require(calls.contains(.snapshot), "a watch was asked for a large backlog")
        try require(try standby.record().gapStart == 0, "a catch-up has left a gap")
    }

    private func passStandby(by count: Int64) {
        while source.newest.status.published.revision < standby.newest.status.published.revision
            + count
        {
            let number = source.newest.status.published.revision
            source.call(.put, PutRequest.with { $0.key = Bytes("new\(number)") })
        }
    }

    private func compactSource() {
        source.call(
            .compact,
            CompactionRequest.with { $0.revision = source.newest.status.published.revision })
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
        let revision = standby.newest.status.published.revision
        let timeline = try timeline()
        let watch = standby.call(
            .watch,
            WatchRequest.create(
                .with {
                    $0.key = [0]
                    $0.rangeEnd = [0]
                    $0.startRevision = revision + 1
                }))
        isTrusted = true
        history = [:]
        faults.standby = false
        try command(.replace)
        try awaitPhase(.following)
        try run(milliseconds: 200)
        faults.standby = true
        let responses = try watch.messages.map(ReceivedWatchResponse.init(decoding:))
        try require(
            responses.allSatisfy(\.events.isEmpty)
                && responses.last?.compactRevision ?? 0 > revision + 1,
            "a watch of the replaced data has continued")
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
        writes = false
        faults.standby = random(2) == 0
        try run(milliseconds: 1000 * UInt64(Self.lockSeconds))
        try require(try command(.promote).phase == .following, "promoted while a lease was renewed")
        renews = false
        heartbeatMilliseconds = 2500
        faults.standby = false
        try run(milliseconds: 6000)
        for _ in 0..<2 {
            try run(until: "heartbeat") { now.milliseconds % 2500 < 200 }
            try require(
                try command(.promote).phase == .following, "promoted between two writes of a client"
            )
        }
        heartbeatMilliseconds = nil
        faults.standby = random(2) == 0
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
        let revision = standby.newest.status.published.revision
        let timeline = try timeline()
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
            standby.newest.status.published.revision == revision,
            "a second promotion or an early expiry changed keys")
        try run(until: "expiry of the lock") { try standby.newest.content().keys["lock"] == nil }
        try require(
            standby.call(.put, PutRequest.with { $0.key = "k" }).status == .ok,
            "the primary refuses a put")
        try require(try standby.newest.integrity() == "ok", "the database is corrupt")
    }
}
