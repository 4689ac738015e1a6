// ReadTxnsTests.swift: transactions that only read go one by one, and leave turns to others.
// Belongs here: ReadTxns alone. Never here: what a transaction returns (ExecutorTests). Source: Rules.md T4.

import Storage
import Testing

@testable import Calls
@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Services

@Suite struct ReadTxnsTests {
    private static let list = TxnRequest.with {
        $0.success = [
            .range(
                .with {
                    $0.key = [0]
                    $0.rangeEnd = [0]
                })
        ]
    }

    /// The part of a request router that reads, on a store with one key.
    private static func made() throws -> (ReadTxns, RouterRig) {
        let rig = try RouterRig()
        _ = rig.rig.ask(.put("k", "v"))
        let context = rig.router.context
        return (
            ReadTxns(
                context: context, replicaClient: rig.router.replicaClient, auth: rig.router.auth),
            rig
        )
    }

    @Test("a transaction on single keys is served at once, and one with a range in a later step")
    func steps() throws {
        let (txns, rig) = try Self.made()
        let single = FakeCall()
        let list = FakeCall()
        try txns.begin(single, .with { $0.success = [.range(.with { $0.key = "k" })] }, 9)
        #expect(single.status == .ok)
        try txns.begin(list, Self.list, 9)
        #expect(list.isOpen)
        rig.settle()
        #expect(list.status == .ok)
        let response = try ReceivedTxnResponse(decoding: try #require(list.messages.first))
        #expect(response.responses.first?.kvs.map(\.value) == ["v"])
    }

    @Test("waiting requests are bounded in bytes, and canceled ones cause no read")
    func bound() throws {
        let (txns, rig) = try Self.made()
        let calls = (0..<5).map { _ in FakeCall() }
        for call in calls.prefix(3) { try txns.begin(call, Self.list, 20 << 20) }
        #expect(throws: CallFailure(.tooManyRequests)) {
            try txns.begin(calls[3], Self.list, 20 << 20)
        }
        calls[1].isOpen = false
        rig.settle()
        #expect(calls[0].status == .ok && calls[2].status == .ok)
        #expect(calls[1].messages.isEmpty)
        try txns.begin(calls[4], Self.list, 20 << 20)
        rig.settle()
        #expect(calls[4].status == .ok)
    }
}
