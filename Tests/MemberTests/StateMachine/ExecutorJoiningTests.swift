// ExecutorJoiningTests.swift: members that add themselves, and how many there are to be.
// Belongs here: what the two requests check, write and return. Never here: who may send them
// (BootstrapParticipantTests).

import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct ExecutorJoiningTests {
    private func join(_ name: String, _ url: String) -> ReplicaRequest.Body {
        .memberReplace(
            .with {
                $0.name = name
                $0.peerURLs = [url]
            }, nonce: 7)
    }

    private func declare(
        _ count: Int64, version: Int64 = 0, on cluster: ClusterRig
    ) throws -> DeclareMembersResponse {
        cluster.beginBatch()
        return try DeclareMembersResponse(
            decoding: cluster.rig.executor.execute(
                .declareMembers(
                    .with {
                        $0.count = count
                        $0.version = version
                    })))
    }

    @Test(
        "joining: a new member is a learner with its name, and one with a member's URL takes its place"
    )
    func roles() throws {
        let cluster = try ClusterRig(others: [.voter, .voter])
        let new = try MemberAddResponse(decoding: cluster.change(join("n3", "http://n3:1"))).added
        let row = try #require(try cluster.members.first { $0.id == new.id })
        #expect((row.name, row.role, row.clientURLs) == ("n3", .learner, []))
        // The old member cannot be replaced while it is connected.
        #expect(try cluster.refusal(join("n1", "http://n1:1")) == .memberExists)
        cluster.lose(1)
        let again = try MemberAddResponse(decoding: cluster.change(join("n1", "http://n1:1"))).added
        #expect(try cluster.members.contains { $0.id == 1 } == false)
        #expect(try cluster.members.first { $0.id == again.id }?.role == .joining)
    }

    @Test("joining: no member joins beyond the desired count, and the last names must leave")
    func declared() throws {
        let cluster = try ClusterRig(others: [.voter, .voter])
        #expect(try declare(3, on: cluster).surplus.isEmpty)
        #expect(try cluster.refusal(join("z", "http://z:1")) == .notCapable)
        #expect(try declare(2, on: cluster).surplus == ["n\(ClusterRig.own)"])
        #expect(try declare(0, on: cluster).surplus.isEmpty)
        _ = try cluster.change(join("z", "http://z:1"))
    }

    @Test("joining: where a StatefulSet sets the count, pods outside its range are surplus")
    func pods() throws {
        let cluster = try ClusterRig(others: [.voter])
        for (id, name) in [(ClusterRig.own, "n-1"), (1, "n-3")] {
            let publish = PublishMemberRequest.with {
                $0.id = id
                $0.name = name
                $0.clientURLs = ["http://\(name):2"]
            }
            _ = try cluster.change(.publishMember(publish))
        }
        func beyond(_ request: DeclareMembersRequest) throws -> [String] {
            cluster.beginBatch()
            return try DeclareMembersResponse(
                decoding: cluster.rig.executor.execute(.declareMembers(request))
            ).surplus
        }
        let two = DeclareMembersRequest.with {
            $0.count = 2
            $0.version = 7
            $0.statefulSet = "n"
            $0.firstOrdinalPlusOne = 2
        }
        #expect(try beyond(two) == ["n-3"])
        #expect(try cluster.refusal(join("n-4", "http://n-4:1")) == .notCapable)
        // An operator's declaration has only the count, and so does that of the previous release, which omits the pods.
        #expect(try beyond(.with { $0.count = 2 }).isEmpty)
        #expect(
            try beyond(
                .with {
                    $0.count = 2
                    $0.version = 8
                    $0.statefulSet = "n"
                }
            ).isEmpty)
    }

    @Test("joining: a stale count from the same source is ignored; an operator's always applies")
    func versions() throws {
        let cluster = try ClusterRig(others: [.voter, .voter])
        #expect(try declare(5, version: 20, on: cluster).count == 5)
        #expect(try declare(3, version: 10, on: cluster).count == 5)
        #expect(try declare(-1, on: cluster).count == 5)
        #expect(try declare(3, version: 21, on: cluster).count == 3)
        #expect(try declare(4, on: cluster).count == 4)
        #expect(try declare(5, version: 1, on: cluster).count == 5)
    }
}
