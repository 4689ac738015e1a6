// ForwardTableTests.swift: how much may wait for the leader's responses.
// Belongs here: the table in isolation, in bytes. Never here: members that forward (ClusterTests, ClusterFaultTests).

import Raft
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct ForwardTableTests {
    private static let bytesMax = ReplicaLimits.forwardedUnacknowledgedBytesMax
    /// Four of these may wait.
    private static let quarter = request(bytesMax / 4)

    private static func request(_ cost: Int) -> ReplicaRequest {
        ReplicaRequest(
            origin: .replica, body: .put("k", "v"),
            byteCount: cost - ReplicaLimits.requestOverheadBytes)
    }

    /// Sends a leader as much as may wait; returns the sequences.
    private static func fill(
        _ table: inout ForwardTable, leader: MemberID, with request: ReplicaRequest = Self.quarter
    ) -> [UInt64] {
        table.setTarget(to: leader, windowBytes: Self.bytesMax)
        var sequences: [UInt64] = []
        while table.admits(request) {
            sequences.append(table.add(request, leader: leader).sequence)
        }
        return sequences
    }

    // On a slow link, lease keep-alives queue behind everything sent earlier.
    @Test("forwarding: pending bytes are bounded, responses free them, and high priority passes")
    func bound() {
        var table = ForwardTable(seed: 1)
        let sequences = Self.fill(&table, leader: 1)
        #expect(sequences.count == 4)
        let keepAlive = ReplicaRequest(
            origin: .replica, body: .leaseKeepAlive(LeaseKeepAliveRequest(id: 5)),
            byteCount: Self.bytesMax)
        #expect(table.admits(keepAlive))
        #expect(table.take(sequences[0]) != nil)
        #expect(table.admits(Self.quarter))
    }

    @Test("forwarding: a frame omits expired requests, and acknowledges a read round once")
    func frame() {
        var table = ForwardTable(seed: 1)
        table.setTarget(to: 1, windowBytes: Self.bytesMax)
        var late = Self.quarter
        late.expires = Tick(milliseconds: 5)
        var backlog = RequestQueue()
        backlog.fill(with: [late] + Array(repeating: Self.quarter, count: 5))
        let (frame, expired) = table.takeFrame(
            from: &backlog, heard: SenderState(term: 2, round: 7), now: late.expires)
        #expect(frame.map(\.sent.round) == [7, 0, 0, 0])
        #expect(expired.count == 1 && backlog.count == 1)
    }

    @Test("forwarding: the leader learns which requests come from lightly loaded connections")
    func modest() throws {
        var table = ForwardTable(seed: 1)
        for isModest in [true, false] {
            var request = Self.request(1000)
            request.isLightlyLoaded = isModest
            let forwarded = table.add(request, leader: 1)
            let fields = try #require(ForwardedRequestFields(forwarded))
            let received = try ForwardedRequestFields(decoding: fields.encoded()).request(from: 2)
            #expect(received.isLightlyLoaded == isModest)
        }
    }

    @Test("forwarding: a client's request is forwarded byte for byte, including unknown fields")
    func sameBytes() throws {
        // Given a put whose value comes before its key, with an unknown field
        let sent: [UInt8] = [0x12, 1, 0x76, 0x0a, 1, 0x6b, 0xf8, 0x7f, 5]
        let request = ReplicaRequest(
            origin: .replica, body: .put(try PutRequest(decoding: sent)), byteCount: sent.count,
            encoded: sent)
        var table = ForwardTable(seed: 1)
        let fields = try #require(ForwardedRequestFields(table.add(request, leader: 1)))
        #expect(fields.message.array == sent)
        // Then the leader reads the same put, and counts the same bytes
        let received = try ForwardedRequestFields(decoding: fields.encoded()).request(from: 2)
        guard case .put(let put) = received.body else {
            Issue.record("\(received.body)")
            return
        }
        #expect(put.key == "k" && put.value == "v" && received.byteCount == sent.count)
    }

    @Test("forwarding: a former leader's responses are awaited only for a grace period")
    func gracePeriod() {
        var table = ForwardTable(seed: 1)
        _ = table.add(Self.quarter, leader: 1)
        let responded = table.add(Self.quarter, leader: 1)
        let end = Tick(milliseconds: 300)
        table.leaderChanged(to: 2, until: end)
        _ = table.add(Self.quarter, leader: 2)
        #expect(table.takeFailed(now: Tick(milliseconds: 299)).isEmpty)
        #expect(table.take(responded.sequence) != nil)
        // Then only the current leader's requests are awaited, and the rest cause no further wake-up
        #expect(table.takeFailed(now: end).count == 1)
        #expect(table.count == 1 && table.nextDeadline == nil)
    }

    @Test("forwarding: requests pending at a former leader do not block those to the next")
    func formerLeader() {
        var table = ForwardTable(seed: 1)
        let former = Self.fill(&table, leader: 1)
        let next = Self.fill(&table, leader: 2)
        #expect(former.count == 4 && next.count == 4)
        table.setTarget(to: 1, windowBytes: Self.bytesMax)
        #expect(!table.admits(Self.quarter), "it leads again, and has not responded yet")
        table.setTarget(to: 2, windowBytes: Self.bytesMax)
        #expect(table.takeAll(sentTo: 1).count == 4)
        #expect(!table.admits(Self.quarter), "those were not counted")
    }

    // Without this, nobody can write here until the connections of a leader that stalls count as lost, seconds after
    // the next one is there.
    @Test("forwarding: requests pending at former leaders block new ones at twice the limit")
    func formerLeaders() {
        var table = ForwardTable(seed: 1)
        let small = Self.request(ReplicaLimits.requestOverheadBytes + 8)
        var counts: [Int] = []
        for leader in [1, 2, 3] as [MemberID] {
            counts.append(Self.fill(&table, leader: leader, with: small).count)
        }
        let countMax = ReplicaLimits.forwardedRequestsMax
        #expect(counts == [countMax, countMax, 0])
    }

    @Test("forwarding: after all requests are abandoned, later ones do not count as completed")
    func givenUp() {
        var table = ForwardTable(seed: 1)
        let former = (0..<3).map { _ in table.add(Self.request(1000), leader: 1).sequence }
        for sequence in former.prefix(2) { #expect(table.take(sequence) != nil) }
        #expect(table.removeAll().count == 1)
        let next = (0..<3).map { _ in table.add(Self.request(1000), leader: 1).sequence }
        for sequence in next.reversed() { #expect(table.take(sequence) != nil) }
    }

    @Test("forwarding: a request larger than the bound passes once half of that is free")
    func large() {
        var table = ForwardTable(seed: 1)
        let sequences = Self.fill(&table, leader: 1)
        let large = Self.request(2 * Self.bytesMax)
        #expect(table.take(sequences[0]) != nil)
        #expect(!table.admits(large))
        #expect(table.take(sequences[1]) != nil)
        #expect(table.admits(large))
    }
}
