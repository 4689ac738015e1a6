// ClientGateTests.swift: when a member that has begun lets clients in.
// Belongs here: the rule alone. Never here: ports (StartTests.swift).

import Testing

@testable import Etcd
@testable import Member

@Suite struct ClientGateTests {
    /// The result of checking the gate, as a short string.
    private static func look(_ gate: inout ClientGate, at time: UInt64) -> String {
        switch gate.check(now: Tick(milliseconds: time)) {
        case .open: "open"
        case .openWithoutQuorum: "alone"
        case .wait(let end, let isOverdue): "\(end.milliseconds)\(isOverdue ? " overdue" : "")"
        }
    }

    @Test(
        "start: clients are admitted when ready; without a quorum after a delay, if there is data")
    func gate() {
        var gate = ClientGate()
        gate.record(.known)
        gate.record(.known)
        gate.record(.readable)
        #expect(Self.look(&gate, at: 0) == "5000")
        gate.record(.published)
        #expect(Self.look(&gate, at: 1) == "open")
        var alone = ClientGate()
        #expect(Self.look(&alone, at: 100) == "5100")
        #expect(Self.look(&alone, at: 5_100) == "10100 overdue")
        alone.record(.known)
        #expect(Self.look(&alone, at: 5_101) == "10100")
        #expect(Self.look(&alone, at: 10_100) == "alone")
    }
}
