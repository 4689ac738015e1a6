// DesiredMembershipTests.swift: which members vote and which leave under automatic membership.
// Belongs here: the two rules on made-up tables. Never here: a leader that goes by them (test_members.py).

import Raft
import Testing

@testable import Member
@testable import MemberTestSupport
@testable import Storage

@Suite struct DesiredMembershipTests {
    private func shape(
        _ names: [String], learners: [String] = [], declared: Int = 0, pods: Range<Int64>? = nil
    ) -> DesiredMembership {
        DesiredMembership(
            members: (names + learners).enumerated().map { place, name in
                MemberRow(
                    id: UInt64(place + 1), name: name, peerURLs: [], clientURLs: [],
                    role: place < names.count ? .voter : .learner)
            }, declared: DeclaredMembers(count: declared, pods: pods))
    }

    @Test("membership: the last names in natural order leave, and none without a desired count")
    func beyond() {
        let names = ["n-10", "n-2", "n-0", "n-1", "n-9"]
        #expect(shape(names, declared: 3).surplus.map(\.name) == ["n-10", "n-9"])
        #expect(shape(names, declared: 5).surplus.isEmpty)
        #expect(shape(names).surplus.isEmpty)
        // One that was added by hand and has not started is the first to go.
        #expect(shape(["a", "", "b"], declared: 2).surplus.map(\.name) == [""])
        // With a gap members whose number is below the declared one stay.
        for gap in 0..<5 {
            let left = (0..<5).filter { $0 != gap }.map { "n-\($0)" }
            for declared in 1...5 {
                for name in shape(left, declared: declared).surplus.map(\.name) {
                    #expect(Int(name.dropFirst(2)).map { $0 >= declared } == true)
                }
            }
        }
    }

    @Test("membership: a pod outside the ordinal range is surplus, however few members there are")
    func stoppedPods() {
        let gap = shape(["n-0", "n-2"], learners: ["n-4"], declared: 2, pods: 0..<2)
        #expect(gap.surplus.map(\.name) == ["n-4", "n-2"])
        #expect(gap.nextToPromote(among: [3]) == nil)
        #expect(gap.isSurplus(joining: "n-3") && !gap.isSurplus(joining: "n-1"))
        // The pods of this one begin with number 1.
        #expect(shape(["n-1", "n-3"], declared: 3, pods: 1..<4).surplus.isEmpty)
        let moved = shape(["n-0", "n-1", "n-2"], declared: 3, pods: 1..<4)
        #expect(moved.surplus.map(\.name) == ["n-0"])
        // One that was added by hand has no number, and goes only if there are too many.
        #expect(shape(["n-0", ""], declared: 2, pods: 0..<2).surplus.isEmpty)
        #expect(shape(["n-0", "n-1", ""], declared: 2, pods: 0..<2).surplus.map(\.name) == [""])
    }

    @Test("membership: down members leave first, a running voter once no promotion is pending")
    func leaving() {
        func next(_ shape: DesiredMembership, down: [MemberID] = [], heard: [MemberID] = [])
            -> String?
        {
            shape.nextToRemove(down: down, responsive: heard)?.name
        }
        let five = shape(["n-0", "n-1", "n-2", "n-3", "n-4"], declared: 3)
        #expect(next(five) == "n-4")
        #expect(next(five, down: [4]) == "n-3")
        #expect(next(five, down: [1, 2, 3]) == "n-4")
        // Member 4 takes the place of n-1, whose disk is lost.
        let renewed = shape(["n-0", "n-2", "n-3"], learners: ["n-1"], declared: 3)
        #expect(next(renewed, heard: [1, 2, 3, 4]) == nil)
        #expect(next(renewed, heard: [1, 2, 3]) == "n-3")
        #expect(next(renewed, down: [3], heard: [1, 2, 4]) == "n-3")
        // Of four voters two are about to end.
        let half = shape(["n-0", "n-2", "n-3", "n-4"], learners: ["n-1"], declared: 3)
        #expect(next(half, heard: [1, 2, 3, 4, 5]) == "n-4")
        let learners = shape(["n-0"], learners: ["n-1", "n-2"], declared: 2)
        #expect(next(learners, heard: [2, 3]) == "n-2")
        #expect(next(shape(["n-0", "n-1"], declared: 2)) == nil)
    }

    @Test("membership: a joining member is surplus according to its own name")
    func newcomers() {
        let three = shape(["n-0", "n-1", "n-4"], declared: 3)
        #expect(!three.isSurplus(joining: "n-2"))
        #expect(three.isSurplus(joining: "n-5"))
        #expect(!shape(["n-0"]).isSurplus(joining: "n-7"))
        // One that is down has that name: it has to go first.
        #expect(shape(["n-0", "n-1", "n-2"], declared: 3).isSurplus(joining: "n-2"))
    }

    @Test("membership: the pods of a StatefulSet are distinguished from other members")
    func statefulSets() {
        #expect(shape(["etcd-0", "etcd-12", ""]).matches(statefulSet: "etcd"))
        for name in ["etcd", "etcd-a", "etcd-a-0", "x-0", "etcd0"] {
            #expect(!shape(["etcd-0", name]).matches(statefulSet: "etcd"), "\(name)")
        }
    }

    @Test("membership: a learner is promoted as soon as that keeps the number of voters odd")
    func promotion() {
        #expect(shape(["a", "b", "c"], learners: ["d"]).nextToPromote(among: [4]) == nil)
        #expect(shape(["a", "b", "c"], learners: ["d", "e"]).nextToPromote(among: [4, 5]) == 4)
        #expect(shape(["a", "b", "c", "d"], learners: ["e"]).nextToPromote(among: [5]) == 5)
        #expect(shape(["a", "b"], learners: ["d"]).nextToPromote(among: [3]) == 3)
        #expect(shape(["a"], learners: ["b"]).nextToPromote(among: [2]) == nil)
        // A voter that has to leave needs a successor.
        #expect(shape(["b"], learners: ["a"], declared: 1).nextToPromote(among: [2]) == 2)
        // A member that is about to leave is not promoted.
        #expect(
            shape(["a", "b", "c"], learners: ["d", "e"], declared: 3).nextToPromote(among: [4, 5])
                == nil)
    }
}
