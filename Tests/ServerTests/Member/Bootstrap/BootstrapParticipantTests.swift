// BootstrapParticipantTests.swift: accepting bootstrap requests, the steps of "martlet bootstrap", and admission.
// Belongs here: the decisions of Sources/Member/Bootstrap. Never here: processes (Tests/Conformance/test_members.py).

import Testing

@testable import Etcd
@testable import Member
@testable import Server
@testable import Storage

@Suite struct BootstrapParticipantTests {
    private func seat(_ number: UInt64, isLost: Bool = false) -> BootstrapParticipant {
        var seat = BootstrapParticipant(
            name: "n\(number)", peerURLs: ["http://10.0.0.\(number):2380"], number: number,
            isLost: isLost)
        seat.others = []
        return seat
    }

    private func order(for number: UInt64, _ members: UInt64...) -> BootstrapProposal {
        .with {
            $0.seat = number
            $0.members = members.map { id in
                .with {
                    ($0.id, $0.name, $0.peerURLs) = (id, "n\(id)", ["http://10.0.0.\(id):2380"])
                }
            }
        }
    }

    @Test("founding: a member takes one order in its life, and the same one again")
    func once() {
        var member = seat(1)
        #expect(member.answer(challenge: Bytes()).state == .waiting)
        #expect(member.take(order(for: 1, 1, 2, 3)) == nil)
        #expect(member.take(order(for: 1, 1, 2, 3)) == nil)
        #expect(member.take(order(for: 1, 1, 4, 5)) != nil)
        let answer = member.answer(challenge: Bytes())
        #expect(answer.state == .founding)
        #expect(answer.clusterID == ClusterIdentity.clusterID(memberIDs: [1, 2, 3]))
    }

    @Test(
        "founding: an order for an earlier process, for others, or for one that lost its data is refused"
    )
    func refused() {
        var (member, lost) = (seat(1), seat(1, isLost: true))
        #expect(member.take(order(for: 9, 1, 2)) != nil)
        #expect(member.take(order(for: 1, 2, 3)) != nil)
        #expect(lost.take(order(for: 1, 1, 2)) != nil)
        #expect(member.order == nil && lost.order == nil)
        #expect(lost.answer(challenge: Bytes()).state == .lost)
    }

    @Test(
        "leaving: a member goes only where it is beyond the number, and waits for one that is news")
    func leaving() {
        let names = ["etcd-0", "etcd-1", "etcd-2"]
        func answer(_ count: Int64, _ beyond: String...) -> DeclareMembersAnswer {
            .with {
                ($0.count, $0.beyond) = (count, beyond)
                $0.members = names.map { name in .with { $0.name = name } }
            }
        }
        let two = DeclareMembersRequest.with { ($0.count, $0.statefulSet) = (2, "etcd") }
        #expect(LeavingStep(answer(2, "etcd-2"), to: two, of: "etcd-2") == .leaving)
        #expect(LeavingStep(answer(2, "etcd-2"), to: two, of: "etcd-1") == .done)
        #expect(LeavingStep(answer(2), to: two, of: "etcd-7") == .done)
        for (set, isAwaited) in [("etcd", true), ("other", false)] {
            let request = DeclareMembersRequest.with { ($0.count, $0.statefulSet) = (2, set) }
            switch LeavingStep(answer(3), to: request, of: "etcd-2") {
            case .wait: #expect(isAwaited)
            case .stays: #expect(!isAwaited)
            case .done, .leaving: Issue.record("\(set)")
            }
        }
        // Without a StatefulSet it only asks.
        #expect(LeavingStep(answer(3), to: .with { $0.count = -1 }, of: "etcd-2") == .done)
    }

    @Test("founding: who has not looked, or sees another cluster, takes no order")
    func sight() {
        let cluster = ClusterIdentity.clusterID(memberIDs: [1, 2])
        var member = seat(1)
        member.others = nil
        #expect(member.take(order(for: 1, 1, 2)) != nil)
        for other in [answer(3, .running, cluster: cluster), answer(3, .founding, cluster: 9)] {
            member.others = [answer(2, .waiting), other]
            #expect(member.take(order(for: 1, 1, 2)) != nil)
        }
        member.others = [answer(2, .founding, cluster: cluster)]
        #expect(member.take(order(for: 1, 1, 2)) == nil)
    }

    @Test("founding: of two orders that share a member, no more than one is taken by all")
    func overlapping() {
        let (first, second): ([UInt64], [UInt64]) = ([1, 2, 3], [3, 4, 5])
        for orders in [[first, second], [second, first]] {
            var members = (1...5).map { seat($0) }
            for initialMembers in orders {
                for id in initialMembers {
                    let order = order(
                        for: id, initialMembers[0], initialMembers[1], initialMembers[2])
                    _ = members[Int(id) - 1].take(order)
                }
            }
            let complete = [first, second].filter { initialMembers in
                initialMembers.allSatisfy {
                    members[Int($0) - 1].order?.members.map(\.id) == initialMembers
                }
            }
            #expect(complete.count == 1)
        }
    }

    private func step(_ answers: [ParticipantResponse?]) -> BootstrapStep {
        BootstrapStep(
            answers.enumerated().map { (place: "p\($0.offset)", answer: $0.element) }, token: "t")
    }

    /// The places that get orders, each for the seat that is there and for all initial members.
    private func ordered(_ answers: [ParticipantResponse]) -> [Int]? {
        guard case .order(let letters) = step(answers) else { return nil }
        for letter in letters {
            #expect(letter.order.seat == answers[letter.place].seat)
            #expect(letter.order.members.map(\.name) == answers.map(\.name))
        }
        return letters.map(\.place)
    }

    private func answer(
        _ number: UInt64, _ state: ParticipantResponse.State, cluster: UInt64 = 0
    ) -> ParticipantResponse {
        .with {
            ($0.state, $0.name, $0.clusterID) = (state, "n\(number)", cluster)
            $0.seat = 100 + number
            $0.peerURLs = ["http://10.0.0.\(number):2380"]
        }
    }

    @Test("founding: nobody gets an order before all answer without data")
    func steps() {
        let (one, two) = (answer(1, .waiting), answer(2, .waiting))
        #expect(step([one, nil]) == .wait("no response from p1"))
        #expect(ordered([one, two]) == [0, 1])
        let ids = (1...2).map { number in
            ClusterIdentity.memberID(
                peerURLs: [.init(scheme: .http, host: "10.0.0.\(number)", port: 2380)], token: "t")
        }
        let founding = answer(1, .founding, cluster: ClusterIdentity.clusterID(memberIDs: ids))
        #expect(ordered([founding, two]) == [1])
        #expect(step([answer(1, .running, cluster: 8), nil]) == .done)
        for bad in [
            [one, one], [answer(1, .founding, cluster: 8), two], [answer(1, .lost), two],
            [answer(1, .running, cluster: 8), answer(2, .running, cluster: 9)],
        ] {
            guard case .refuse = step(bad) else {
                Issue.record("\(bad)")
                continue
            }
        }
    }

    @Test(
        "join gate: only who knows the secret is let in, with a challenge of this process and of now"
    )
    func gate() {
        let secret = Array("0123456789abcdef".utf8)
        let member = JoinGate(.secret(secret), seal: [1])
        let now = Tick(milliseconds: 1000)
        let challenge = member.challenge(now: now)
        let friend = JoinGate(.secret(secret), seal: [2])
        let question = friend.question([1, 2], .joinQuestion, to: challenge)
        #expect(member.refusal(question, .joinQuestion, now: now) == nil)
        #expect(member.refusal(question, .declareQuestion, now: now) != nil)
        #expect(member.refusal(question, .joinQuestion, now: Tick(milliseconds: 100_000)) != nil)
        #expect(friend.refusal(question, .joinQuestion, now: now) != nil)
        var changed = question
        changed.content = Bytes([1, 3])
        #expect(member.refusal(changed, .joinQuestion, now: now) != nil)
        let stranger = JoinGate(.secret(Array("another secret!!".utf8)), seal: [])
        for other in [stranger, JoinGate(.certificate, seal: []), JoinGate(.closed, seal: [])] {
            let question = other.question([1, 2], .joinQuestion, to: challenge)
            #expect(member.refusal(question, .joinQuestion, now: now) != nil)
        }
        #expect(JoinGate(.closed, seal: []).refusal(question, .joinQuestion, now: now) != nil)
    }

    @Test("initial members start only when all of them have the bootstrap request")
    func all() {
        #expect(BootstrapVerdict.isEnough([.agrees, .none]))
        #expect(!BootstrapVerdict.isEnough([.agrees, .none], needsAll: true))
        #expect(BootstrapVerdict.isEnough([.agrees, .undecided], needsAll: true))
        #expect(BootstrapVerdict.isEnough([.admits, .none], needsAll: true))
        #expect(!BootstrapVerdict.isEnough([.agrees, .runs], needsAll: true))
    }
}
