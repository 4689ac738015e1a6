// ReadPacerTests.swift: many pipelined reads on one event loop.
// Belongs here: when they are postponed. Never here: waiting for memory (RouterMemoryTests).

import Testing

@testable import Calls
@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Services

@Suite struct ReadPacerTests {
    @Test("pipelined reads are postponed only if they are slow", arguments: [false, true])
    func pipelined(isSlow: Bool) throws {
        let memory = ClientMemory(capacity: 10 << 20)
        let rig = try RouterRig(memory: memory)
        rig.loop.millisecondsPerReading = isSlow ? 1 : 0
        var request = RangeRequest(key: Bytes("k"))
        request.serializable = true
        let calls = (0..<200).map { _ in rig.call(.range, request.encoded()) }
        #expect(calls.first?.status == .ok)
        #expect((calls.last?.status == .ok) == !isSlow)
        rig.step()
        #expect((calls.last?.status == .ok) == !isSlow)
        rig.settle()
        #expect(calls.allSatisfy { $0.status == .ok })
        #expect(memory.usedBytes <= memory.capacity / 1024)
        rig.loop.forget()
    }
}
