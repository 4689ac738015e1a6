// BootstrapParticipantTests.swift: accepting bootstrap requests, the steps of "martlet bootstrap", and admission.
// Belongs here: the decisions of Sources/Member/Bootstrap. Never here: processes (Tests/Conformance/test_members.py).

import Testing

@testable import Etcd
@testable import Member
@testable import Storage

@Suite struct BootstrapParticipantTests {
    private func participant(_ number: UInt64, isLost: Bool = false) -> BootstrapParticipant {
        var participant = BootstrapParticipant(
            name: "n\(number)", peerURLs: ["http://10.0.0.\(number):2380"], processNonce: number,
            hasLostData: isLost)
        participant.peerResponses = []
        return participant
    }

    private func order(for number: UInt64, _ members: UInt64...) -> BootstrapProposal {
        .with {
            $0.processNonce = number
            $0.members = members.map { id in
                .with {
                    $0.id = id
                    $0.name = "n\(id)"
                    $0.peerURLs = ["http://10.0.0.\(id):2380"]
                }
            }
        }
    }

    @Test("bootstrap: a member accepts only one request, and retries of it")
    func once() {
        var member = participant(1)
        #expect(member.response(challenge: Bytes()).state == .waiting)
        #expect(member.accept(order(for: 1, 1, 2, 3)) == nil)
        #expect(member.accept(order(for: 1, 1, 2, 3)) == nil)
        #expect(member.accept(order(for: 1, 1, 4, 5)) != nil)
        let response = member.response(challenge: Bytes())
        #expect(response.state == .bootstrapping)
        #expect(response.clusterID == ClusterIdentity.clusterID(memberIDs: [1, 2, 3]))
    }

    @Test(
        "bootstrap: a request for an earlier process, for others, or for one that lost its data is refused"
    )
    func refused() {
        var member = participant(1)
        var lost = participant(1, isLost: true)
        #expect(member.accept(order(for: 9, 1, 2)) != nil)
        #expect(member.accept(order(for: 1, 2, 3)) != nil)
        #expect(lost.accept(order(for: 1, 1, 2)) != nil)
        #expect(member.proposal == nil && lost.proposal == nil)
        #expect(lost.response(challenge: Bytes()).state == .lost)
    }

    @Test(
        "leaving: a member leaves only if it is surplus, and waits for a new replica count to apply"
    )
    func leaving() {
        let names = ["etcd-0", "etcd-1", "etcd-2"]
        func response(_ count: Int64, _ beyond: String...) -> DeclareMembersResponse {
            .with {
                $0.count = count
                $0.surplus = beyond
                $0.members = names.map { name in .with { $0.name = name } }
            }
        }
        let two = DeclareMembersRequest.with {
            $0.count = 2
            $0.statefulSet = "etcd"
        }
        #expect(LeavingStep(response(2, "etcd-2"), to: two, of: "etcd-2") == .leaving)
        #expect(LeavingStep(response(2, "etcd-2"), to: two, of: "etcd-1") == .done)
        #expect(LeavingStep(response(2), to: two, of: "etcd-7") == .done)
        for (set, isAwaited) in [("etcd", true), ("other", false)] {
            let request = DeclareMembersRequest.with {
                $0.count = 2
                $0.statefulSet = set
            }
            switch LeavingStep(response(3), to: request, of: "etcd-2") {
            case .wait: #expect(isAwaited)
            case .stays: #expect(!isAwaited)
            case .done, .leaving: Issue.record("\(set)")
            }
        }
        // Without a StatefulSet it only asks.
        #expect(LeavingStep(response(3), to: .with { $0.count = -1 }, of: "etcd-2") == .done)
    }

    @Test("bootstrap: a member refuses a request before probing, or if it sees another cluster")
    func sight() {
        let cluster = ClusterIdentity.clusterID(memberIDs: [1, 2])
        var member = participant(1)
        member.peerResponses = nil
        #expect(member.accept(order(for: 1, 1, 2)) != nil)
        for other in [
            response(3, .running, cluster: cluster), response(3, .bootstrapping, cluster: 9),
        ] {
            member.peerResponses = [response(2, .waiting), other]
            #expect(member.accept(order(for: 1, 1, 2)) != nil)
        }
        member.peerResponses = [response(2, .bootstrapping, cluster: cluster)]
        #expect(member.accept(order(for: 1, 1, 2)) == nil)
    }

    @Test("bootstrap: of two requests that share a member, at most one is accepted by all")
    func overlapping() {
        let first: [UInt64] = [1, 2, 3]
        let second: [UInt64] = [3, 4, 5]
        for orders in [[first, second], [second, first]] {
            var members = (1...5).map { participant($0) }
            for initialMembers in orders {
                for id in initialMembers {
                    let order = order(
                        for: id, initialMembers[0], initialMembers[1], initialMembers[2])
                    _ = members[Int(id) - 1].accept(order)
                }
            }
            let complete = [first, second].filter { initialMembers in
                initialMembers.allSatisfy {
                    members[Int($0) - 1].proposal?.members.map(\.id) == initialMembers
                }
            }
            #expect(complete.count == 1)
        }
    }

    private func step(_ responses: [ParticipantResponse?]) -> BootstrapStep {
        BootstrapStep(
            responses.enumerated().map { (address: "p\($0.offset)", response: $0.element) },
            token: "t")
    }

    /// The members that get bootstrap requests, each addressed to its current process and naming all initial members.
    private func ordered(_ responses: [ParticipantResponse]) -> [Int]? {
        guard case .propose(let letters) = step(responses) else { return nil }
        for letter in letters {
            #expect(letter.proposal.processNonce == responses[letter.index].processNonce)
            #expect(letter.proposal.members.map(\.name) == responses.map(\.name))
        }
        return letters.map(\.index)
    }

    private func response(
        _ number: UInt64, _ state: ParticipantResponse.State, cluster: UInt64 = 0
    ) -> ParticipantResponse {
        .with {
            $0.state = state
            $0.name = "n\(number)"
            $0.clusterID = cluster
            $0.processNonce = 100 + number
            $0.peerURLs = ["http://10.0.0.\(number):2380"]
        }
    }

    @Test("bootstrap: no request is sent until all members report that they have no data")
    func steps() {
        let one = response(1, .waiting)
        let two = response(2, .waiting)
        #expect(step([one, nil]) == .wait("no response from p1"))
        #expect(ordered([one, two]) == [0, 1])
        let ids = (1...2).map { number in
            ClusterIdentity.memberID(
                peerURLs: [.init(scheme: .http, host: "10.0.0.\(number)", port: 2380)], token: "t")
        }
        let bootstrapping = response(
            1, .bootstrapping, cluster: ClusterIdentity.clusterID(memberIDs: ids))
        #expect(ordered([bootstrapping, two]) == [1])
        #expect(step([response(1, .running, cluster: 8), nil]) == .done)
        for bad in [
            [one, one], [response(1, .bootstrapping, cluster: 8), two], [response(1, .lost), two],
            [response(1, .running, cluster: 8), response(2, .running, cluster: 9)],
        ] {
            guard case .refuse = step(bad) else {
                Issue.record("\(bad)")
                continue
            }
        }
    }

    @Test("join gate: joining requires the secret and a fresh challenge from this process")
    func gate() {
        let secret = Array("0123456789abcdef".utf8)
        let member = JoinGate(.secret(secret), challengeKey: [1])
        let now = Tick(milliseconds: 1000)
        let challenge = member.challenge(now: now)
        let friend = JoinGate(.secret(secret), challengeKey: [2])
        let request = friend.request([1, 2], .joinRequest, to: challenge)
        #expect(member.refusal(request, .joinRequest, now: now) == nil)
        #expect(member.refusal(request, .declareRequest, now: now) != nil)
        #expect(member.refusal(request, .joinRequest, now: Tick(milliseconds: 100_000)) != nil)
        #expect(friend.refusal(request, .joinRequest, now: now) != nil)
        var changed = request
        changed.content = Bytes([1, 3])
        #expect(member.refusal(changed, .joinRequest, now: now) != nil)
        let stranger = JoinGate(.secret(Array("another secret!!".utf8)), challengeKey: [])
        for other in [
            stranger, JoinGate(.certificate, challengeKey: []), JoinGate(.closed, challengeKey: []),
        ] {
            let request = other.request([1, 2], .joinRequest, to: challenge)
            #expect(member.refusal(request, .joinRequest, now: now) != nil)
        }
        #expect(JoinGate(.closed, challengeKey: []).refusal(request, .joinRequest, now: now) != nil)
    }

    @Test("initial members start only when all of them have the bootstrap request")
    func all() {
        #expect(BootstrapVerdict.allowsVoting([.agrees, .none]))
        #expect(!BootstrapVerdict.allowsVoting([.agrees, .none], needsAll: true))
        #expect(BootstrapVerdict.allowsVoting([.agrees, .undecided], needsAll: true))
        #expect(BootstrapVerdict.allowsVoting([.admits, .none], needsAll: true))
        #expect(!BootstrapVerdict.allowsVoting([.agrees, .running], needsAll: true))
    }
}
