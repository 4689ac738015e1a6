// ReceivedResponseTests.swift: what the users of a shared response decoder rely on.
// Belongs here: absent fields and long lists. Never here: random round trips (WireRandomTests.swift).

import Testing

@testable import Etcd

@Suite("received responses")
struct ReceivedResponseTests {
    @Test("an absent header differs from an empty one")
    func headers() throws {
        #expect(try ReceivedHeaderResponse(decoding: []).sentHeader == nil)
        #expect(try ReceivedHeaderResponse(decoding: [0x0a, 0]).sentHeader == .empty)
    }

    @Test("every field of a status is decoded")
    func status() throws {
        let status = StatusResponse(
            header: .inTxn(revision: 1), version: "2", dbSize: 3, leader: 4, raftIndex: 5,
            raftTerm: 6, raftAppliedIndex: 7, errors: ["8", ""], dbSizeInUse: 9, isLearner: true,
            storageVersion: "11", dbSizeQuota: 12,
            downgradeInfo: .init(enabled: true, targetVersion: "13"))
        var writer = ProtoWriter()
        writer.statusResponse(status)
        #expect(try StatusResponse(decoding: writer.take()) == status)
    }

    @Test("the error text of a grant is not taken for a granted TTL")
    func grantError() throws {
        var writer = ProtoWriter()
        writer.leaseGrantResponse(.empty, id: 5, ttl: 10)
        writer.string(4, "unused")
        let expected = ReceivedLeaseResponse(sentHeader: .empty, id: 5, ttl: 10)
        #expect(try ReceivedLeaseResponse(decoding: writer.take()) == expected)
    }

    @Test("events and the results of a transaction may exceed the limit of a request")
    func longLists() throws {
        let count = WireLimits.repeatedMessagesMax + 1
        func emptyMessages(field: UInt8) -> [UInt8] {
            Array(repeatElement([field << 3 | 2, 0], count: count).joined())
        }
        #expect(try ReceivedWatchResponse(decoding: emptyMessages(field: 11)).events.count == count)
        #expect(try ReceivedTxnResponse(decoding: emptyMessages(field: 3)).responses.count == count)
    }
}
