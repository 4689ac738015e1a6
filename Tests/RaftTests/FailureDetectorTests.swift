// FailureDetectorTests.swift: a node follows the timeouts of a plug-in, and tells it what it observes.
// Belongs here: the contract of the protocol. Never here: safety under a random detector (the scenario `detector`).

import Testing

@testable import Raft

@Suite struct FailureDetectorTests {
    private struct Recorder: FailureDetector {
        let fixedTimeouts: Timeouts
        var events: [DetectorEvent] = []

        mutating func observe(_ event: DetectorEvent) {
            if case .ticksPassed = event { return }
            events.append(event)
        }

        func timeouts(while situation: Timeouts.Situation) -> Timeouts { fixedTimeouts }
    }

    private let own = MemberID(1)
    private let leader = MemberID(2)
    private let third = MemberID(3)

    private func follower(_ timeouts: Timeouts) -> RaftNode {
        var configuration = Configuration(id: own, seed: 1)
        configuration.failureDetector = Recorder(fixedTimeouts: timeouts)
        var node = RaftNode(
            configuration: configuration, restoring: Restored(voters: [own, leader, third]))
        hearLeader(&node)
        return node
    }

    private func hearLeader(_ node: inout RaftNode) {
        let body = Message.Body.heartbeat(commit: .zero, round: .zero)
        _ = node.step(.received(Message(from: leader, to: own, term: Term(1), body: body)))
    }

    @Test("a follower campaigns when its detector says so, whatever the configuration has")
    func campaigns() {
        var node = follower(Timeouts(election: 37, jitter: 0, heartbeat: 1))
        #expect(node.ticksUntilDue == 37)
        node.skip(ticks: 36)
        #expect(node.role == .follower)
        _ = node.step(.tick)
        #expect(node.role == .preCandidate)
    }

    @Test("the detector hears of gaps, of the leader's round trips and of a leader change")
    func events() {
        var node = follower(Timeouts(election: 20, jitter: 0, heartbeat: 1))
        node.skip(ticks: 3)
        hearLeader(&node)
        node.noteRoundTrip(to: leader, ticks: 0.5)
        node.noteRoundTrip(to: third, ticks: 9)
        #expect(
            (node.detector.detector as? Recorder)?.events.suffix(3) == [
                .leaderChanged, .leaderHeard(afterTicks: 3), .roundTrip(to: leader, ticks: 0.5),
            ])
    }

    @Test(
        "absurd timeouts are clamped",
        arguments: [(Int.min, 1), (0, 1), (Int.max, Timeouts.ticksMax / 2)])
    func clamped(ticks: Int, due: Int) {
        let node = follower(
            Timeouts(detection: ticks, election: ticks, jitter: ticks, heartbeat: ticks))
        #expect(node.ticksUntilDue == due)
    }
}
