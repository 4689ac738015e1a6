// HeartbeatRouteTests.swift: which heartbeats are also sent on the request connection.
// With real connections: test_a_leader_on_a_slow_way_stays_leader in test_cluster_faults.py.
import Raft
import Testing

@testable import Member
@testable import MemberTestSupport
@testable import Server

@Suite("heartbeats behind entries")
struct HeartbeatRouteTests {
    private func takes(_ route: inout HeartbeatRoute, bytes: Int, _ bodies: [Message.Body]) -> Int?
    {
        let messages = bodies.map {
            Message(from: MemberID(1), to: MemberID(2), term: Term(1), body: $0)
        }
        let frames = bodies.map { _ in
            (kind: PeerFrame.raft.rawValue, payload: [UInt8](repeating: 0, count: bytes))
        }
        return route.usesSecondConnection(messages, frames)
    }

    private let append = Message.Body.append(previous: .zero, entries: [], commit: .zero)
    private let heartbeat = Message.Body.heartbeat(commit: .zero, round: .zero)

    @Test("small entries delay nothing; behind large ones the last heartbeat is sent twice")
    func onlyBehindLargeEntries() {
        var route = HeartbeatRoute()
        #expect(takes(&route, bytes: 4_000, [append, heartbeat]) == nil)
        #expect(takes(&route, bytes: 16 << 20, [append]) == nil)
        #expect(takes(&route, bytes: 40, [heartbeat, append, heartbeat, append]) == 2)
        #expect(takes(&route, bytes: 40, [heartbeat]) == nil)
    }

    @Test(
        "after an entry of 400 kB heartbeats take both connections for eight seconds, 20 a second")
    func untilTheEntryIsThrough() {
        var route = HeartbeatRoute()
        let isTaken = route.usesSecondConnection(adding: 400_000, withHeartbeat: false, at: 10_000)
        #expect(!isTaken)
        var sent: [UInt64] = []
        for time in stride(from: UInt64(10_001), to: 20_000, by: 10)
        where route.usesSecondConnection(adding: 40, withHeartbeat: true, at: time) {
            sent.append(time)
        }
        #expect(sent.first == 10_001)
        #expect((7_700...9_200).contains((sent.last ?? 0) - 10_000))
        #expect(zip(sent, sent.dropFirst()).allSatisfy { $1 - $0 == 50 })
    }
}
