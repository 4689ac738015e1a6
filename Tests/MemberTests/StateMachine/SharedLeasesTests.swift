// SharedLeasesTests.swift: leases that event loops renew without involving the replica.
// Belongs here: the board with the clock, and with a whole member. Never here: the clock alone
// (LeaseClockTests). Source: Rules.md L3, L11.

import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct SharedLeasesTests {
    private static func tick(_ milliseconds: UInt64) -> Tick { Tick(milliseconds: milliseconds) }

    private static func clock(_ board: SharedLeases) -> LeaseClock {
        var clock = LeaseClock()
        clock.use(board)
        clock.insert(Lease(id: 1, timeToLive: 2, deadline: tick(2_000), persistedTimeToLive: 2))
        if let lease = clock[1] { clock.share(lease) }
        return clock
    }

    @Test("shared leases: a renewal moves the deadline, and an expiry check unshares the lease")
    func renewal() {
        let board = SharedLeases()
        var clock = Self.clock(board)
        #expect(board.renew(1, now: Self.tick(1_500)) == 2)
        // A loop with an older clock reading does not move the deadline back.
        #expect(board.renew(1, now: Self.tick(1_200)) == 2)
        #expect(clock[1]?.deadline == Self.tick(3_500))
        #expect(clock.bySoonestExpiry().map(\.deadline) == [Self.tick(3_500)])
        #expect(clock.expired(now: Self.tick(2_000), limit: 1).isEmpty)
        #expect(board.renew(1, now: Self.tick(2_001)) == nil)
        #expect(clock.expired(now: Self.tick(3_499), limit: 1).isEmpty)
        #expect(clock.expired(now: Self.tick(3_500), limit: 1) == [1])
    }

    @Test(
        "shared leases: no loop renews a lease that is found expired, removed, persisted or unknown"
    )
    func off() {
        let board = SharedLeases()
        var clock = Self.clock(board)
        #expect(clock.expired(now: Self.tick(2_000), limit: 1) == [1])
        #expect(board.renew(1, now: Self.tick(2_000)) == nil)
        clock = Self.clock(board)
        clock.remove(1)
        #expect(board.renew(1, now: Self.tick(1)) == nil)
        clock = Self.clock(board)
        #expect(board.renew(1, now: Self.tick(1_000)) == 2)
        clock.checkpoint(1, remaining: 1, entry: 0)
        #expect(board.renew(1, now: Self.tick(1_000)) == nil)
        #expect(clock[1]?.deadline == Self.tick(3_000))
        // Until its full TTL is persisted again, a renewal has to come by the replica.
        if let lease = clock[1] { clock.share(lease) }
        #expect(board.renew(1, now: Self.tick(1_000)) == nil)
        #expect(board.renew(9, now: Self.tick(1_000)) == nil)
        clock = Self.clock(board)
        #expect(board.renew(1, now: Self.tick(1_700)) == 2)
        clock.unshareAll()
        #expect(board.renew(1, now: Self.tick(1_800)) == nil)
        #expect(clock[1]?.deadline == Self.tick(3_700))
    }

    @Test("L3: shared leases: no loop renews an expired lease")
    func tooLate() {
        let board = SharedLeases()
        let clock = Self.clock(board)
        #expect(board.renew(1, now: Self.tick(1_999)) == 2)
        #expect(board.renew(1, now: Self.tick(3_999)) == nil)
        #expect(clock[1]?.deadline == Self.tick(3_999))
    }

    @Test("replica: a lease kept alive once is renewed by loops, until it is revoked")
    func shared() throws {
        let rig = try ReplicaRig.started()
        _ = rig.ask(.leaseGrant(LeaseGrantRequest(ttl: 10, id: 5)))
        let board = rig.status.sharedLeases
        #expect(board.renew(5, now: Self.tick(rig.now)) == nil)
        _ = rig.ask(.leaseKeepAlive(LeaseKeepAliveRequest(id: 5)), after: 1_000)
        for _ in 0..<30 {
            rig.settle(after: 1_000)
            if board.renew(5, now: Self.tick(rig.now)) == nil {
                _ = rig.ask(.leaseKeepAlive(LeaseKeepAliveRequest(id: 5)))
            }
            #expect(try rig.content().leases == [5: 10])
        }
        #expect(board.renew(5, now: Self.tick(rig.now)) == 10)
        // Executed and not yet saved is enough: the response may be on its way.
        rig.send(.leaseRevoke(LeaseRevokeRequest(id: 5)))
        rig.turn()
        #expect(board.renew(5, now: Self.tick(rig.now)) == nil)
    }

    @Test(
        "replica: a lease is not renewed by loops before its grant is committed, nor once the store stopped"
    )
    func unshared() throws {
        let rig = try ReplicaRig.started()
        let board = rig.status.sharedLeases
        rig.send(.leaseGrant(LeaseGrantRequest(ttl: 10, id: 5)))
        rig.turn()
        rig.send(.leaseKeepAlive(LeaseKeepAliveRequest(id: 5)))
        rig.turn()
        #expect(board.renew(5, now: Self.tick(rig.now)) == nil)
        rig.settle()
        _ = rig.ask(.leaseKeepAlive(LeaseKeepAliveRequest(id: 5)))
        #expect(board.renew(5, now: Self.tick(rig.now)) == 10)
        rig.replica.logFailed(.busy(what: "a test"))
        #expect(board.renew(5, now: Self.tick(rig.now)) == nil)
    }
}
