// LeaseTransferTests.swift: keep-alives that another member forwards during a leader change.
// Belongs here: the moments between the two, message by message. Never here: leaders that are cut off
// (ClusterFaultTests.swift).
// Why: if such a keep-alive fails with "leader changed", that ends the client's whole stream.

import Raft
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct LeaseTransferTests {
    private static let renewal = ReplicaRequest.Body.leaseKeepAlive(LeaseKeepAliveRequest(id: 5))

    /// Three members, and the lease.
    private func cluster() throws -> (ClusterWorld, leader: Int) {
        let cluster = try ClusterWorld(3)
        let leader = try #require(cluster.awaitLeader())
        _ = cluster.ask(leader, .leaseGrant(LeaseGrantRequest(ttl: 60, id: 5)))
        cluster.run(milliseconds: 300)
        return (cluster, try #require(cluster.leader))
    }

    /// Has a member vote for the one that leadership is handed to.
    private func vote(_ rig: ReplicaRig, for candidate: Int) {
        let node = rig.replica.node
        rig.replica.received(
            Message(
                from: MemberID(ClusterWorld.id(candidate)), to: node.id, term: node.term.next,
                body: .voteRequest(last: node.last, isTransfer: true)))
    }

    @Test("lease: a keep-alive that the former leader serves after the vote goes to the next one")
    func responseAfterVote() throws {
        let (cluster, leader) = try cluster()
        let place = (leader + 1) % 3
        let follower = cluster[place]
        let ticket = follower.send(Self.renewal)
        let late = try cluster.holdResponses(of: leader, to: place)
        #expect(late.count == 1)
        // When the response comes before the next leader is heard
        vote(follower, for: (leader + 2) % 3)
        late.forEach(follower.replica.receivedResponse)
        #expect(follower.output.outcome(of: ticket) == nil)
        cluster.run(milliseconds: 5000)
        guard case .response? = follower.output.outcome(of: ticket) else {
            Issue.record("\(String(describing: follower.output.outcome(of: ticket)))")
            return
        }
    }

    @Test("lease: a leader that steps down sends back its pending keep-alives")
    func sentBack() throws {
        let (cluster, leader) = try cluster()
        let rig = cluster[leader]
        // Given one that waits for proof that this member leads
        rig.take(
            ReplicaRequest(
                origin: .member(ClusterWorld.member((leader + 1) % 3), sequence: 7),
                body: Self.renewal,
                byteCount: 8))
        rig.turn(at: cluster.now)
        #expect(try rig.output.takeResponses().isEmpty)
        vote(rig, for: (leader + 2) % 3)
        let responses = try rig.output.takeResponses()
        #expect(responses.map(\.sequence) == [7])
        guard case .notTaken? = responses.first?.content else {
            Issue.record("\(responses)")
            return
        }
    }
}
