// RefusalTests.swift: a refused write names the limit that caused it, and whose limit that is.
// Belongs here: the attribution, also across forwarding. Never here: the limits (ClusterMemoryTests.swift).

import Raft
import Testing

@testable import Calls
@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Storage

@Suite struct RefusalTests {
    private func limit(of outcome: Outcome?) -> ExceededLimit? {
        if case .failure(let status) = outcome { status.limit } else { nil }
    }

    private static func puts(_ numbers: Range<Int>, padding: Int = 0) -> ReplicaRequest.Body {
        let padding = String(repeating: "x", count: padding)
        return .txn(
            TxnRequest(success: numbers.map { .put(PutRequest(key: Bytes("k\($0)" + padding))) }))
    }

    @Test("the smallest member is named, although two others receive and refuse the write")
    func smallestMember() throws {
        let cluster = try ClusterWorld(3) { settings in
            guard settings.member.id == ClusterWorld.id(2) else { return }
            settings.constrain(to: MemoryBudget(limitBytes: 2 << 20))
        }
        cluster.isolate(2)
        let leader = try #require(cluster.awaitLeader())
        cluster.isolate(2, false)
        cluster.run(milliseconds: 1000)
        for start in stride(from: 0, to: 1500, by: 100) {
            _ = cluster.ask(leader, Self.puts(start..<start + 100))
        }
        let role = AuthNameRequest(name: String(repeating: "r", count: 20_000))
        let read = RequestOp.range(RangeRequest(key: "k", rangeEnd: "l"))
        let refused: [(ReplicaRequest.Body, ExceededLimit.Kind)] = [
            (.delete("k", end: "l"), .changes), (.auth(.addRole(role)), .authBytes),
            (.txn(TxnRequest(success: Array(repeating: read, count: 8))), .responseBytes),
            (Self.puts(0..<100, padding: 3000), .batchBytes),
        ]
        for (body, kind) in refused {
            #expect(
                limit(of: cluster.ask(1 - leader, body))
                    == ExceededLimit(kind, of: ClusterWorld.id(2), memoryMebibytes: 2))
        }
    }

    @Test("a request that runs out of CPU time is not attributed to memory")
    func processorTime() throws {
        let rig = try ReplicaRig.started { $0.constrain(to: MemoryBudget(limitBytes: 64 << 20)) }
        var used: UInt64 = 0
        rig.replica.tip?.executor.allowance.clock = {
            used += 300
            return used
        }
        #expect(
            limit(of: rig.ask(Self.puts(0..<100)))
                == ExceededLimit(.processorTime, of: ReplicaRig.identity.member.rawValue))
    }

    @Test("a full queue, and a refusal by an older release, are attributed to the leader")
    func leader() throws {
        func received(_ fields: ForwardedResponseFields) throws -> ExceededLimit? {
            let response = try ForwardedResponseFields(decoding: fields.encoded()).response
            return if case .failure(let status) = response?.content { status.limit } else { nil }
        }
        var fields = ForwardedResponseFields(
            ForwardedResponse(
                sequence: 1, index: .zero, content: .failure(EtcdError.tooManyRequests.status)))
        #expect(try received(fields) == ExceededLimit(.requestQueue))
        fields.limitKind = 0
        #expect(try received(fields) == ExceededLimit(.unnamed))
    }
}
