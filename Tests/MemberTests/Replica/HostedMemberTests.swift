// HostedMemberTests.swift: what a member asks of its host: the next turn, and work on checkpoints.
// Belongs here: the seam. Never here: what a turn decides (ReplicaTests.swift), checkpoints (CheckpointerTests.swift).

import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct HostedMemberTests {
    /// A host that notes what is asked of it.
    private final class NotingHost: MemberHost {
        var now = Tick(milliseconds: 1000)
        /// How long each turn takes.
        var turnMilliseconds: UInt64 = 0
        var duringTurn: () -> Void = {}
        private(set) var turns: [NextTurn] = []
        private(set) var resumptions = 0

        func send(after requests: [ReplicaRequest]) {
            now = now.advanced(milliseconds: turnMilliseconds)
            duringTurn()
        }
        func wake(_ next: NextTurn) { turns.append(next) }
        func resumeCheckpoints() { resumptions += 1 }
    }

    @Test("turns: the replica schedules the next turn; after a long turn the network is read first")
    func turns() throws {
        let rig = try ReplicaRig.started()
        let host = NotingHost()
        rig.member.turn(on: host)
        #expect(host.turns == [.at(rig.replica.nextWake)])
        host.turnMilliseconds = ReplicaLimits.longTurnMilliseconds
        rig.member.turn(on: host)
        #expect(host.turns.last == .afterReading)
        rig.member.stop()
        rig.member.turn(on: host)
        #expect(host.turns.count == 2)
    }

    @Test("a series of short turns pauses so that peers are heard", arguments: [1, 3])
    func series(members: Int) throws {
        let cluster = try ClusterWorld(members)
        let rig = cluster[try #require(cluster.awaitLeader())]
        let host = NotingHost()
        host.now = Tick(milliseconds: rig.now)
        host.turnMilliseconds = ReplicaLimits.turnSeriesMillisecondsMax / 2
        host.duringTurn = { [weak host] in
            if let host { rig.member.take(.bootstrapConfirmed, on: host) }
        }
        for _ in 0..<4 { rig.member.turn(on: host) }
        let second: NextTurn = members == 1 ? .soon : .afterReading
        #expect(host.turns == [.soon, second, .soon, second])
    }

    @Test("checkpoints: the checkpointer is woken once the log has the entries it waits for")
    func checkpoints() throws {
        let rig = try ReplicaRig.started()
        let host = NotingHost()
        rig.member.take(.saved(rig.log.savedThrough), on: host)
        #expect(host.resumptions == 0)
        rig.member.checkpoints.begin()
        rig.member.take(.saved(rig.log.savedThrough), on: host)
        #expect(host.resumptions == 1)
    }
}
