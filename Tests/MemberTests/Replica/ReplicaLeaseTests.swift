// ReplicaLeaseTests.swift: leases of a whole member, as time passes over it.
// Belongs here: their expiry, renewal and persisted state. Never here: LeaseClock alone.
// Source: Rules.md L1-L7, L10, L11; Architecture.md, "Invariants", 7.

import SimulationDisk
import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct ReplicaLeaseTests {
    private static func granted(_ rig: ReplicaRig, id: Int64, ttl: Int64) throws {
        guard case .response? = rig.ask(.leaseGrant(LeaseGrantRequest(ttl: ttl, id: id))) else {
            Issue.record("the lease was not granted")
            return
        }
    }

    /// Has the remaining time of each lease persisted, however short it is.
    private static func persisting(
        each milliseconds: UInt64
    ) -> (inout ReplicaSettings) -> Void {
        { settings in
            settings.leaseCheckpointTTLMin = 0
            settings.leaseCheckpointMilliseconds = milliseconds
        }
    }

    private static func lease(_ outcome: Outcome?) throws -> ReceivedLeaseResponse {
        guard case .response(let bytes)? = outcome else {
            Issue.record("\(String(describing: outcome))")
            return ReceivedLeaseResponse()
        }
        return try ReceivedLeaseResponse(decoding: bytes)
    }

    @Test(
        "lease: its keys last the full TTL, and are deleted soon after, in one revision in key order"
    )
    func expiry() throws {
        // Given a lease with keys, and one that lasts
        let rig = try ReplicaRig.started()
        rig.send(.subscribe(true))
        try Self.granted(rig, id: 5, ttl: 10)
        try Self.granted(rig, id: 6, ttl: 1000)
        let start = rig.now
        for key in ["b", "a", "c"] { _ = rig.ask(.put(key, "v", lease: 5)) }
        _ = rig.ask(.put("d", "v", lease: 6))
        // When time passes in small steps, then the keys are there up to the last millisecond
        while rig.now < start + 9_999 {
            rig.settle(after: 303)
            if rig.now < start + 10_000 { #expect(try rig.content().keys.count == 4) }
        }
        // And gone within a second after
        rig.output.clear()
        while rig.now < start + 11_000 { rig.settle(after: 100) }
        #expect(try rig.content().keys.keys.sorted() == ["d"])
        #expect(try rig.content().leases == [6: 1000])
        guard case .events(let batch)? = rig.output.messages.first?.message else {
            Issue.record("\(rig.output.messages)")
            return
        }
        #expect(batch.events.map(\.key) == ["a", "b", "c"])
        #expect(batch.events.map(\.record.revision.main) == [6, 6, 6])
        #expect(batch.events.allSatisfy { !$0.record.isLive })
    }

    @Test(
        "lease: nothing is revoked while the disk is stalled, and an expired lease is revoked once")
    func revokedOnce() throws {
        let rig = try ReplicaRig.started()
        try Self.granted(rig, id: 5, ttl: 2)
        _ = rig.ask(.put("a", "v", lease: 5))
        rig.turn(after: 2_000)
        rig.turn(after: 2_000)
        #expect(try rig.content().keys.count == 1)
        rig.settle()
        #expect(try rig.content().keys.isEmpty)
        #expect(try rig.content().revision == 3)
        #expect(rig.status.replica.leases == 0)
    }

    // Without this, the time of what is due lies in the past, and the loop takes one turn after the other.
    @Test("lease: while no batch may begin, one that is due does not keep the member busy")
    func dueAndBlocked() throws {
        let rig = try ReplicaRig.started()
        try Self.granted(rig, id: 5, ttl: 2)
        for number in 0..<ReplicaLimits.batchesInFlightSoleVoterMax {
            rig.send(.put("k", "\(number)"))
            rig.turn()
        }
        rig.turn(after: 2_000)
        #expect(try #require(rig.replica.nextWake) > Tick(milliseconds: rig.now))
        rig.settle()
        #expect(try rig.content().leases.isEmpty)
    }

    @Test("lease: a keep-alive restarts the full TTL from the time of its turn")
    func keepAlive() throws {
        let rig = try ReplicaRig.started()
        try Self.granted(rig, id: 5, ttl: 10)
        let start = rig.now
        rig.settle(after: 6_000)
        #expect(try Self.lease(rig.ask(.leaseKeepAlive(LeaseKeepAliveRequest(id: 5)))).ttl == 10)
        rig.settle(after: 9_900)
        #expect(rig.now == start + 15_900)
        #expect(try rig.content().leases == [5: 10])
        rig.settle(after: 1_100)
        #expect(try rig.content().leases.isEmpty)
        #expect(try Self.lease(rig.ask(.leaseKeepAlive(LeaseKeepAliveRequest(id: 5)))).ttl == 0)
    }

    @Test("lease: bug SU2: a keep-alive after an idle period counts from its arrival")
    func keepAliveAfterSilence() throws {
        // Given a member that slept since the lease was granted, as an idle one does
        let rig = try ReplicaRig.started()
        try Self.granted(rig, id: 5, ttl: 10)
        // When a keep-alive is the next thing to come in
        let response = rig.ask(.leaseKeepAlive(LeaseKeepAliveRequest(id: 5)), after: 9_000)
        #expect(try Self.lease(response).ttl == 10)
        // Then the lease lives for its full TTL from there
        rig.settle(after: 5_000)
        rig.settle(after: 4_900)
        #expect(try rig.content().leases == [5: 10])
    }

    @Test("L3: a keep-alive after the deadline finds the lease gone, and its keys with it")
    func keepAliveTooLate() throws {
        // Given two leases, of which the second ends just after the member has looked for what expired
        let rig = try ReplicaRig.started()
        for id in [5, 6] as [Int64] {
            try Self.granted(rig, id: id, ttl: 10)
            _ = rig.ask(.put("k\(id)", "v", lease: id))
            rig.settle(after: 100)
        }
        rig.settle(after: 9_850)
        #expect(try rig.content().leases == [6: 10])
        // When that one is kept alive before the next check
        let response = rig.ask(.leaseKeepAlive(LeaseKeepAliveRequest(id: 6)), after: 200)
        // Then it has expired, and a client that learns this finds none of its keys
        #expect(try Self.lease(response).ttl == 0)
        #expect(try rig.content().keys.isEmpty)
        #expect(try rig.content().leases.isEmpty)
    }

    // If they are judged by the time after the turn, their leases are revoked.
    @Test("L3: keep-alives that came during a long turn are in time, also if read a little later")
    func keepAliveInLongTurn() throws {
        // Given three leases, and a turn that takes longer than they last
        let rig = try ReplicaRig.started()
        for id in [5, 6, 7] as [Int64] { try Self.granted(rig, id: id, ttl: 5) }
        #expect(rig.replica.endTurn(now: Tick(milliseconds: rig.now + 6_000)))
        // When one is kept alive in the next turn, and one after that
        let first = rig.ask(.leaseKeepAlive(LeaseKeepAliveRequest(id: 5)), after: 6_000)
        let second = rig.ask(.leaseKeepAlive(LeaseKeepAliveRequest(id: 6)), after: 400)
        // Then both have their full TTL, and the third ends
        #expect(try Self.lease(first).ttl == 5)
        #expect(try Self.lease(second).ttl == 5)
        rig.settle(after: 200)
        #expect(try rig.content().leases == [5: 5, 6: 5])
        rig.settle(after: 4_300)
        #expect(try rig.content().leases == [5: 5, 6: 5])
    }

    // If the response is made when the request comes, and leaves when the disk has finished, a client relies on three
    // more seconds of a lock that somebody else has by then.
    @Test(
        "L1, L3: a lease has its full TTL from when its grant or renewal is acknowledged, however late"
    )
    func lateResponse() throws {
        let rig = try ReplicaRig.started()
        let grant = rig.send(.leaseGrant(LeaseGrantRequest(ttl: 2, id: 5)))
        rig.turn()
        let renewal = rig.send(.leaseKeepAlive(LeaseKeepAliveRequest(id: 5)))
        rig.turn()
        #expect(rig.output.outcome(of: renewal) == nil)
        rig.turn(after: 3_000)
        rig.turn(after: 3_000)
        rig.settle()
        let respondedAt = rig.now
        #expect(try Self.lease(rig.output.outcome(of: grant)).ttl == 2)
        #expect(try Self.lease(rig.output.outcome(of: renewal)).ttl == 2)
        rig.settle(after: 1_900)
        #expect(rig.now < respondedAt + 2_000)
        #expect(try rig.content().leases == [5: 2])
        rig.settle(after: 1_200)
        #expect(try rig.content().leases.isEmpty)
    }

    @Test("lease: a keep-alive does not wait for writes that have nothing to do with the lease")
    func keepAliveBesideWrites() throws {
        let rig = try ReplicaRig.started()
        try Self.granted(rig, id: 5, ttl: 2)
        for number in 0..<ReplicaLimits.batchesInFlightSoleVoterMax {
            rig.send(.put("k", "\(number)"))
            rig.turn()
        }
        #expect(
            !rig.replica.coalescing.delays(
                isForReadsOnly: false, isForLogOnly: false, readsBegun: 0)
        )
        let renewal = rig.send(.leaseKeepAlive(LeaseKeepAliveRequest(id: 5)))
        rig.turn()
        #expect(try Self.lease(rig.output.outcome(of: renewal)).ttl == 2)
    }

    @Test(
        "L7: under a new leader a lease can be renewed until its TTL and grace period have passed")
    func keepAliveInGrace() throws {
        let rig = try ReplicaRig.started()
        for id in [5, 6] as [Int64] { try Self.granted(rig, id: id, ttl: 10) }
        let again = try ReplicaRig(disk: rig.disk.afterCrash(.nothing), now: 0)
        again.start()
        again.settle()
        let grace = again.replica.settings.electionTimeoutMilliseconds
        let kept = again.ask(
            .leaseKeepAlive(LeaseKeepAliveRequest(id: 5)), after: 10_000 + grace - 1)
        #expect(try Self.lease(kept).ttl == 10)
        let late = again.ask(.leaseKeepAlive(LeaseKeepAliveRequest(id: 6)), after: 1)
        #expect(try Self.lease(late).ttl == 0)
    }

    @Test(
        "lease: time to live counts down in whole seconds, keys are listed on request, -1 is unknown"
    )
    func timeToLive() throws {
        let rig = try ReplicaRig.started()
        try Self.granted(rig, id: 5, ttl: 10)
        for key in ["b", "a"] { _ = rig.ask(.put(key, "v", lease: 5)) }
        rig.settle(after: 3_100)
        let bare = try Self.lease(
            rig.ask(.leaseTimeToLive(LeaseTimeToLiveRequest(id: 5, keys: false))))
        #expect([bare.id, bare.ttl, bare.granted] == [5, 6, 10] && bare.keys.isEmpty)
        let full = try Self.lease(
            rig.ask(.leaseTimeToLive(LeaseTimeToLiveRequest(id: 5, keys: true))))
        #expect(full.keys.sorted() == ["a", "b"])
        let unknown = try Self.lease(
            rig.ask(.leaseTimeToLive(LeaseTimeToLiveRequest(id: 6, keys: true))))
        #expect([unknown.id, unknown.ttl, unknown.granted] == [6, -1, 0] && unknown.keys.isEmpty)
    }

    // Without this, it terminates the process, as often as a client comes back to keep its lease alive.
    @Test("lease: a corrupt page fails the queries that need it entirely; the member continues")
    func corruptKeys() throws {
        // Given a lease whose keys fill several pages, of a user who may write them
        let rig = try ReplicaRig.started()
        let permission = WirePermission(kind: 1, key: "k", rangeEnd: "l")
        let commands: [AuthCommand] = [
            .addUser(AuthUserAddRequest(name: "root")),
            .grantRole(AuthUserRoleRequest(user: "root", role: "root")),
            .addUser(AuthUserAddRequest(name: "u")), .addRole(AuthNameRequest(name: "r")),
            .grantPermission(AuthRoleGrantPermissionRequest(role: "r", permission: permission)),
            .grantRole(AuthUserRoleRequest(user: "u", role: "r")),
        ]
        for command in commands { _ = rig.ask(.auth(command)) }
        try Self.granted(rig, id: 5, ttl: 1000)
        let padding = String(repeating: "k", count: 300)
        for number in 0..<50 { _ = rig.ask(.put("k\(number)\(padding)", "v", lease: 5)) }
        _ = rig.ask(.auth(.enable))
        while try !rig.checkpointStep(pages: 64) { rig.settle() }
        let corrupt = Outcome.failure(EtcdError.corrupt.status)
        var refusedRenewals = 0
        var refusedQueries = 0
        for page in 2...rig.pages.committedState.pageCount {
            // When a page is corrupt that a start does not need
            let again = try rig.restarted(corrupting: page)
            guard again.replica.failure == nil, again.replica.corruption == nil else { continue }
            let renewal = again.send(
                .leaseKeepAlive(LeaseKeepAliveRequest(id: 5)),
                by: .user(Caller(name: Array("u".utf8), revision: 99)))
            let query = again.send(
                .leaseTimeToLive(LeaseTimeToLiveRequest(id: 5, keys: true)),
                by: .user(Caller(name: AuthState.root, revision: 99)))
            again.settle()
            // Then no response has only some of the keys, and the member continues
            #expect(again.replica.failure == nil, "page \(page)")
            if again.output.outcome(of: renewal) == corrupt { refusedRenewals += 1 }
            let received = again.output.outcome(of: query)
            if received == corrupt {
                refusedQueries += 1
            } else {
                #expect(try Self.lease(received).keys.count == 50, "page \(page)")
            }
        }
        #expect(refusedRenewals > 0 && refusedQueries > 0)
    }

    @Test("lease: a response that depends on a batch waits for it")
    func questionWaits() throws {
        let rig = try ReplicaRig.started()
        rig.output.clear()
        let grant = rig.send(.leaseGrant(LeaseGrantRequest(ttl: 10, id: 5)))
        rig.turn()
        let query = rig.send(.leaseTimeToLive(LeaseTimeToLiveRequest(id: 5, keys: false)))
        rig.turn()
        #expect(rig.output.messages.isEmpty)
        rig.settle()
        #expect(rig.output.outcomes.map(\.ticket) == [grant, query])
    }

    @Test("lease: after a restart each lease has its full TTL again and an election timeout more")
    func restart() throws {
        let rig = try ReplicaRig.started()
        try Self.granted(rig, id: 5, ttl: 10)
        rig.settle(after: 9_000)
        let again = try ReplicaRig(disk: rig.disk.afterCrash(.nothing), now: 500)
        again.start()
        again.settle()
        again.settle(after: 10_900)
        #expect(try again.content().leases == [5: 10])
        again.settle(after: 200)
        #expect(try again.content().leases.isEmpty)
    }

    @Test("lease: a long lease's remaining time is persisted, and a restart resumes from it")
    func checkpointed() throws {
        // Given a lease of an hour (L11), of which half is over
        let rig = try ReplicaRig.started()
        try Self.granted(rig, id: 5, ttl: 3600)
        try Self.granted(rig, id: 6, ttl: 200_000)
        for _ in 0..<6 { rig.settle(after: 300_001) }
        let again = try ReplicaRig(disk: rig.disk.afterCrash(.nothing), now: 0)
        again.start()
        again.settle()
        // Then the next leader gives it the other half
        again.settle(after: 1_700_000)
        #expect(try again.content().leases[5] == 3600)
        again.settle(after: 102_000)
        #expect(try again.content().leases[5] == nil)
        #expect(try again.content().leases[6] == 200_000)
    }

    @Test("lease: no time is lost by persisting it, however soon another leader follows")
    func checkpointedInFull() throws {
        // Given elections that take a tenth of a second, and times persisted each 1.2 seconds
        func adjust(_ settings: inout ReplicaSettings) {
            settings.electionTimeoutMilliseconds = 100
            settings.heartbeatMilliseconds = 20
            Self.persisting(each: 1200)(&settings)
        }
        let rig = try ReplicaRig.started(adjust)
        let began = rig.now
        try Self.granted(rig, id: 5, ttl: 10)
        while rig.now < began + 1300 { rig.settle(after: 20) }
        // When another process follows at once
        let again = try ReplicaRig(disk: rig.disk.afterCrash(.nothing), now: rig.now, adjust)
        again.start()
        again.settle()
        // Then the lease lives for its full TTL
        while again.now < began + 9950 { again.settle(after: 20) }
        #expect(try again.content().leases == [5: 10])
        again.settle(after: 2000)
        #expect(try again.content().leases.isEmpty)
    }

    /// From scenario single, seed 9000132.
    @Test("lease: the extensions by successive leaders do not accumulate")
    func leadersInTurn() throws {
        let adjust = Self.persisting(each: 100)
        var rig = try ReplicaRig.started(adjust)
        try Self.granted(rig, id: 5, ttl: 2)
        // Given ten processes one after the other, none of which lives as long as the time that it adds
        for _ in 0..<10 {
            rig = try ReplicaRig(disk: rig.disk.afterCrash(.nothing), now: rig.now, adjust)
            rig.start()
            rig.settle()
            for _ in 0..<4 { rig.settle(after: 100) }
        }
        #expect(try rig.content().leases == [5: 2])
        // Then the last one ends it after its time and what was added once
        let grace = rig.replica.settings.electionTimeoutMilliseconds
        for _ in 0..<((2000 + grace + 600) / 100) { rig.settle(after: 100) }
        #expect(try rig.content().leases.isEmpty)
    }

    /// From scenario rolling, seed 70002201 with `--short`.
    @Test("lease: an expired one is not persisted again, which would delay its revocation")
    func notPersistedOnceExpired() throws {
        let rig = try ExecutorRig()
        try rig.run(.leaseGrant(LeaseGrantRequest(ttl: 10, id: 7)))
        func begin(_ milliseconds: UInt64) throws -> Lease? {
            let now = Tick(milliseconds: milliseconds)
            rig.executor.beginBatch(now: now, term: 3, bytesInUse: 0, isDiskFull: false)
            try rig.executor.checkpoint(7)
            return rig.executor.leases[7]
        }
        let written = try begin(5000)
        #expect(written?.persistedTimeToLive == 5)
        #expect(try begin(10_000) == written)
    }

    @Test("lease: a new lease gets its full TTL although a remaining TTL was persisted for its ID")
    func grantedAgainAtCheckpoint() throws {
        let adjust = Self.persisting(each: 500_000)
        let rig = try ReplicaRig.started(adjust)
        try Self.granted(rig, id: 5, ttl: 600)
        // Given a batch in which a new lease takes the place of one with 100 seconds left
        rig.send(.leaseRevoke(LeaseRevokeRequest(id: 5)))
        rig.send(.leaseGrant(LeaseGrantRequest(ttl: 600, id: 5)))
        rig.settle(after: 500_001)
        // When another process follows
        let again = try ReplicaRig(disk: rig.disk.afterCrash(.nothing), now: 0, adjust)
        again.start()
        again.settle()
        // Then it lives for longer than the old one had left
        again.settle(after: 300_000)
        #expect(try again.content().leases == [5: 600])
    }

    @Test("lease: a keep-alive after its time was persisted is persisted too")
    func renewedAfterCheckpoint() throws {
        let rig = try ReplicaRig.started()
        try Self.granted(rig, id: 5, ttl: 3600)
        for _ in 0..<6 { rig.settle(after: 300_001) }
        _ = rig.ask(.leaseKeepAlive(LeaseKeepAliveRequest(id: 5)))
        rig.settle(after: 1)
        let again = try ReplicaRig(disk: rig.disk.afterCrash(.nothing), now: 0)
        again.start()
        again.settle()
        again.settle(after: 3_590_000)
        #expect(try again.content().leases[5] == 3600)
    }

    @Test("lease: once a renewal is persisted the next ones need no entry")
    func renewedFromMemory() throws {
        // Given a lease whose remaining time was persisted
        let rig = try ReplicaRig.started()
        try Self.granted(rig, id: 5, ttl: 3600)
        rig.settle(after: 300_001)
        // When it is renewed while no batch may begin
        for number in 0..<ReplicaLimits.batchesInFlightSoleVoterMax {
            rig.send(.put("k", "\(number)"))
            rig.turn()
        }
        let renewal = rig.send(.leaseKeepAlive(LeaseKeepAliveRequest(id: 5)))
        rig.turn()
        rig.settle(after: 20)
        #expect(try Self.lease(rig.output.outcome(of: renewal)).ttl == 3600)
        // Then the next renewal is served in its turn
        let next = rig.send(.leaseKeepAlive(LeaseKeepAliveRequest(id: 5)))
        rig.turn()
        #expect(try Self.lease(rig.output.outcome(of: next)).ttl == 3600)
    }

    @Test("lease: one that is granted in the batch that expires an old lease with its ID survives")
    func grantedAgain() throws {
        let rig = try ReplicaRig.started()
        try Self.granted(rig, id: 5, ttl: 10)
        rig.send(.leaseRevoke(LeaseRevokeRequest(id: 5)))
        rig.send(.leaseGrant(LeaseGrantRequest(ttl: 20, id: 5)))
        rig.settle(after: 10_000)
        #expect(try rig.content().leases == [5: 20])
        rig.settle(after: 20_000)
        #expect(try rig.content().leases.isEmpty)
    }

    @Test("lease: more are due than one batch revokes: the rest follow, none is forgotten")
    func many() throws {
        let rig = try ReplicaRig.started()
        let count = ReplicaLimits.expiredLeasesPerBatchMax + 30
        for id in 1...count { rig.send(.leaseGrant(LeaseGrantRequest(ttl: 5, id: Int64(id)))) }
        rig.settle()
        #expect(rig.status.replica.leases == count)
        rig.settle(after: 5_000)
        #expect(rig.status.replica.leases == 30)
        rig.settle(after: ReplicaLimits.leaseCheckMilliseconds)
        #expect(rig.status.replica.leases == 0)
        #expect(try rig.content().leases.isEmpty)
    }

    @Test("L3: a lease reported as expired is already deleted, however many expire with it")
    func manyTooLate() throws {
        // Given more leases than one batch revokes
        let rig = try ReplicaRig.started()
        let count = ReplicaLimits.expiredLeasesPerBatchMax + 30
        for id in 1...count { rig.send(.leaseGrant(LeaseGrantRequest(ttl: 5, id: Int64(id)))) }
        rig.settle()
        // When the last one is kept alive just after its time
        let late = rig.send(.leaseKeepAlive(LeaseKeepAliveRequest(id: Int64(count))))
        rig.turn(after: 5_000)
        // Then the response leaves with the second batch, which follows at once
        #expect(rig.replica.pipeline.responseCounts == [0, 1])
        rig.settle()
        #expect(try Self.lease(rig.output.outcome(of: late)).ttl == 0)
        #expect(try rig.content().leases.isEmpty)
    }
}
