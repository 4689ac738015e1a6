// StallDetectorTests.swift: clients of a follower that has stalled because its disk is full.
// Belongs here: when it counts so, what it refuses then, where its watches go. Never here: what a full disk means to
// the cluster (ClusterFaultTests.swift, ClusterDiskTests.swift).
// Source: Rules.md G9; Replication.md, "Log replication and backpressure".

import SimulationDisk
import Testing

@testable import Calls
@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Services

@Suite struct StallDetectorTests {
    /// A cluster, and an event loop of one of its followers.
    private struct World {
        let cluster: ClusterWorld
        let leader: Int
        let follower: ReplicaRig
        let router: RouterRig

        init() throws {
            let cluster = try ClusterWorld(3)
            let leader = try #require(cluster.awaitLeader())
            self.cluster = cluster
            self.leader = leader
            follower = cluster[(leader + 1) % 3]
            router = RouterRig(beside: follower)
            run(milliseconds: 300)
        }

        /// Passes time for all, the event loop too.
        func run(milliseconds: UInt64) {
            cluster.run(milliseconds: milliseconds)
            router.loop.pass(milliseconds: cluster.now - router.loop.now.milliseconds)
            router.settle()
        }

        /// Lets the follower's log find no space, or find it again.
        func fillDisk(_ isFull: Bool = true) {
            follower.disk.inject(.full(written: 0), onNext: .write, count: isFull ? 10_000 : 0)
        }

        func put(_ values: String...) {
            for value in values { _ = cluster.ask(leader, .put("k", value)) }
        }

        func watch(needsLeader: Bool = false) -> FakeCall {
            let call = FakeCall()
            router.router.start(call, .watch, needsLeader: needsLeader)
            guard call.isOpen else { return call }
            let request = WatchRequest.create(WatchCreateRequest(key: "k"))
            router.router.receive(call, .watch, request.encoded())
            router.settle()
            return call
        }
    }

    // Without this, its watches stay open without events, and writes sent through it fail though they are executed.
    @Test("disk full: a follower that is stalled sends its clients to the others")
    func fullFollower() throws {
        // Given watches on a follower whose disk is full
        let world = try World()
        let watch = world.watch()
        let strict = world.watch(needsLeader: true)
        let renewals = FakeCall()
        world.router.router.start(renewals, .leaseKeepAlive, needsLeader: true)
        world.fillDisk()
        world.put("1", "2", "3")
        world.run(milliseconds: 2000)
        #expect(watch.isOpen && strict.isOpen)
        // When it has not progressed for three election timeouts, then they end, the first so that it continues
        // elsewhere
        world.run(milliseconds: 2000)
        #expect(watch.status == EtcdError.stopped.status)
        #expect(strict.status == EtcdError.noLeader.status)
        #expect(renewals.isOpen)
        #expect(world.watch(needsLeader: true).status == EtcdError.noLeader.status)
        // A client that knows no other member does not come again at once
        let late = world.watch()
        #expect(late.isOpen)
        world.run(milliseconds: 1000)
        #expect(late.status == EtcdError.stopped.status)
        // And a put is refused before it is forwarded
        let refused = world.router.call(.put, PutRequest(key: "k", value: "4").encoded())
        #expect(refused.status == EtcdError.noLeader.status)
        #expect(world.router.loop.submitted.isEmpty)
        // Once there is space it serves as before
        world.fillDisk(false)
        world.run(milliseconds: 3000)
        let taken = world.router.call(.put, PutRequest(key: "k", value: "5").encoded())
        world.router.settle()
        world.run(milliseconds: 500)
        #expect(taken.status == .ok)
        #expect(try world.follower.content().keys["k"]?.value == "5")
        #expect(world.watch(needsLeader: true).isOpen)
    }

    @Test("disk full: a follower that makes progress from time to time keeps its clients")
    func slowFollower() throws {
        let world = try World()
        let watch = world.watch(needsLeader: true)
        for round in 0..<3 {
            world.fillDisk()
            world.put("\(round)", "again", "and again")
            world.run(milliseconds: 2000)
            #expect(!world.follower.status.appends.isStalled)
            world.fillDisk(false)
            world.run(milliseconds: 1000)
        }
        // What it has refused is no reason any more
        world.run(milliseconds: 5000)
        #expect(watch.isOpen)
        #expect(try world.follower.content().keys["k"]?.value == "and again")
    }

    @Test("a stalled member refuses requests that it could not complete, and forwards the rest")
    func refusals() throws {
        let rig = try RouterRig()
        rig.rig.status.raft.leadsAsSoleVoter = false
        rig.rig.status.appends.isStalled = true
        func status(_ method: Method, _ message: [UInt8]) -> RPCStatus? {
            rig.call(method, message).status
        }
        let noLeader = EtcdError.noLeader.status
        #expect(status(.range, RangeRequest(key: "k").encoded()) == noLeader)
        #expect(status(.range, RangeRequest(key: "k", serializable: true).encoded()) == .ok)
        #expect(status(.deleteRange, DeleteRangeRequest(key: "k").encoded()) == noLeader)
        #expect(status(.leaseTimeToLive, LeaseTimeToLiveRequest(id: 5).encoded()) == noLeader)
        // Go's clients log in for each watch; after this text alone they ask the next member
        let login = AuthenticateRequest(name: "root", password: "r").encoded()
        #expect(status(.authenticate, login)?.message == "there is no connection available")
        #expect(rig.loop.submitted.isEmpty)
        // It can still confirm a live lease, and a client that leaves a queue needs no response
        let renewal = FakeCall()
        rig.router.start(renewal, .leaseKeepAlive, needsLeader: true)
        rig.router.receive(renewal, .leaseKeepAlive, LeaseKeepAliveRequest(id: 5).encoded())
        #expect(rig.loop.takeSubmitted().count == 1)
        rig.router.callInternally(
            .deleteRange, DeleteRangeRequest(key: "k"), for: FakeCall(), isAwaited: false
        ) { (_: Result<ReceivedHeaderResponse, RPCStatus>) in }
        #expect(rig.loop.takeSubmitted().count == 1)
    }
}
