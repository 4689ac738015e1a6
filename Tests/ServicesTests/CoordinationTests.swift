// CoordinationTests.swift: Lock and Election step by step: what is asked of the store, and what is left
// behind when a client leaves at any of the steps.
// Source: Rules.md X1-X7. Real clients: Tests/Conformance/test_lock_election.py.

import Storage
import Testing

@testable import Calls
@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Services

@Suite("Lock and Election") struct CoordinationTests {
    private func lock(_ name: String, lease: Int64) -> [UInt8] {
        LockRequest(name: Bytes(name), lease: lease).encoded()
    }

    private func grant(_ rig: RouterRig, _ id: Int64) {
        let call = rig.call(.leaseGrant, LeaseGrantRequest(ttl: 600, id: id).encoded())
        rig.settle()
        #expect(call.status == .ok)
    }

    private func keys(_ rig: RouterRig) throws -> [String] {
        var request = RangeRequest()
        request.key = [0]
        request.rangeEnd = [0]
        let call = rig.call(.range, request.encoded())
        rig.settle()
        let response = try ReceivedRangeResponse(decoding: try #require(call.messages.first))
        return response.kvs.map { String(decoding: $0.key.array, as: UTF8.self) }
    }

    /// The client of a call gives up.
    private func leave(_ rig: RouterRig, _ call: FakeCall) {
        call.isOpen = false
        rig.router.cancel(call.work)
    }

    @Test("X1: the second waits for the first, and is notified when its key is gone")
    func waits() throws {
        let rig = try RouterRig()
        grant(rig, 0x10)
        grant(rig, 0x20)
        let first = rig.call(.lock, lock("a", lease: 0x10))
        rig.settle()
        #expect(first.status == .ok)
        let second = rig.call(.lock, lock("a", lease: 0x20))
        rig.settle()
        #expect(second.isOpen)
        #expect(try keys(rig) == ["a/10", "a/20"])
        #expect(rig.rig.status.counts.watchers.now == 1)

        let unlock = rig.call(.unlock, UnlockRequest(key: "a/10").encoded())
        rig.settle()
        #expect(unlock.status == .ok && second.status == .ok)
        #expect(rig.rig.status.counts.watchers.now == 0)
        #expect(try keys(rig) == ["a/20"])
    }

    @Test("X2: a client that leaves while it waits leaves no key and no watch")
    func leavesWaiting() throws {
        let rig = try RouterRig()
        grant(rig, 0x10)
        grant(rig, 0x20)
        _ = rig.call(.lock, lock("a", lease: 0x10))
        rig.settle()
        let second = rig.call(.lock, lock("a", lease: 0x20))
        rig.settle()
        leave(rig, second)
        rig.settle()
        #expect(try keys(rig) == ["a/10"])
        #expect(rig.rig.status.counts.watchers.now == 0)
        #expect(second.status == nil)
    }

    @Test(
        "X2: a key that is being put when its client leaves is deleted if the server made its lease"
    )
    func leavesEntering() throws {
        let rig = try RouterRig()
        grant(rig, 0x10)
        let call = rig.call(.lock, lock("a", lease: 0x10))
        leave(rig, call)
        let other = rig.call(.lock, lock("b", lease: 0))
        // The lease is there, and the key on its way
        rig.step()
        guard case .txn? = rig.loop.submitted.first?.body else {
            Issue.record("no key is being put: \(rig.loop.submitted)")
            return
        }
        leave(rig, other)
        rig.settle()
        #expect(try keys(rig) == ["a/10"])
        #expect(call.status == nil && other.status == nil)
    }

    // If what the first call leaves behind is deleted, the next client gets the lock that the second call has.
    @Test("X1, X2: a second call with the same lease keeps the lock when the first one leaves")
    func asksAgain() throws {
        let rig = try RouterRig()
        grant(rig, 0x10)
        let first = rig.call(.lock, lock("a", lease: 0x10))
        leave(rig, first)
        let second = rig.call(.lock, lock("a", lease: 0x10))
        rig.settle()
        #expect(second.status == .ok)
        #expect(try keys(rig) == ["a/10"])
    }

    @Test(
        "X1, X2: the second call keeps the lock if the first is canceled just as it would acquire it"
    )
    func asksAgainInTurn() throws {
        let rig = try RouterRig()
        grant(rig, 0x10)
        grant(rig, 0x20)
        _ = rig.call(.lock, lock("a", lease: 0x10))
        rig.settle()
        let first = rig.call(.lock, lock("a", lease: 0x20))
        rig.settle()
        #expect(first.isOpen)
        // When the lock is released, and the second call finds it free before the first one has left
        _ = rig.call(.unlock, UnlockRequest(key: "a/10").encoded())
        let second = rig.call(.lock, lock("a", lease: 0x20))
        leave(rig, first)
        rig.settle()
        #expect(second.status == .ok)
        #expect(try keys(rig) == ["a/20"])
    }

    @Test("X1: the key of a negative lease has a sign")
    func negativeLease() throws {
        let rig = try RouterRig()
        grant(rig, -0xff)
        _ = rig.call(.lock, lock("a", lease: -0xff))
        rig.settle()
        #expect(try keys(rig) == ["a/-ff"])
    }

    @Test("X1, X2: a canceled call does not release a lock that is held with the same lease")
    func leavesHolding() throws {
        let rig = try RouterRig()
        grant(rig, 0x10)
        _ = rig.call(.lock, lock("a", lease: 0x10))
        rig.settle()
        let again = rig.call(.lock, lock("a", lease: 0x10))
        leave(rig, again)
        rig.settle()
        #expect(try keys(rig) == ["a/10"])
    }

    @Test("X2: a call without a lease gets a lease of 60 seconds")
    func ownLease() throws {
        let rig = try RouterRig()
        let call = rig.call(.lock, lock("a", lease: 0))
        guard case .leaseGrant(let request)? = rig.loop.submitted.first?.body else {
            Issue.record("no lease was asked for")
            return
        }
        #expect(request == LeaseGrantRequest(ttl: 60, id: 0))
        rig.settle()
        #expect(call.status == .ok)
    }

    @Test("X3: internal errors become Unknown with the same text")
    func innerErrors() throws {
        let rig = try RouterRig()
        let unknown = rig.call(.lock, lock("a", lease: 99))
        rig.settle()
        #expect(unknown.status == RPCStatus(.unknown, EtcdError.leaseNotFound.rawValue))
        let empty = rig.call(.unlock, UnlockRequest().encoded())
        #expect(empty.status == RPCStatus(.unknown, EtcdError.emptyKey.rawValue))
        rig.loop.isQueueFull = true
        let full = rig.call(.campaign, CampaignRequest(name: "a", lease: 1).encoded())
        rig.settle()
        #expect(full.status == RPCStatus(.unknown, EtcdError.tooManyRequests.rawValue))
    }

    @Test("X4, X5, X7: proclaim and resign require the leader's key")
    func leaderField() throws {
        let rig = try RouterRig()
        for (method, message) in [
            (Method.proclaim, ProclaimRequest(value: "v").encoded()),
            (Method.resign, ResignRequest().encoded()),
        ] {
            #expect(rig.call(method, message).status == EtcdError.leaderFieldMissing.status)
        }
        let stale = LeaderKey(name: "a", key: "a/1", revision: 7, lease: 0)
        let proclaim = rig.call(.proclaim, ProclaimRequest(leader: stale, value: "v").encoded())
        rig.settle()
        #expect(proclaim.status == EtcdError.electionNotLeader.status)
    }

    // A key without a lease stays when its owner dies, and nobody else is ever elected.
    @Test("X5: proclaiming without a lease keeps the key's existing lease")
    func proclaimsWithoutLease() throws {
        let rig = try RouterRig()
        grant(rig, 0x10)
        _ = rig.call(.campaign, CampaignRequest(name: "e", lease: 0x10, value: "one").encoded())
        rig.settle()
        let read = rig.call(.leader, LeaderRequest(name: "e").encoded())
        rig.settle()
        let leader = try DecodedLeaderResponse(decoding: try #require(read.messages.first)).kv
        let key = LeaderKey(name: "e", key: leader.key, revision: leader.createRevision, lease: 0)
        let proclaim = rig.call(.proclaim, ProclaimRequest(leader: key, value: "two").encoded())
        rig.settle()
        #expect(proclaim.status == .ok)
        let revoke = rig.call(.leaseRevoke, LeaseRevokeRequest(id: 0x10).encoded())
        rig.settle()
        #expect(revoke.status == .ok)
        #expect(try keys(rig).isEmpty)
    }

    @Test("X6: an observer gets the first leader and each change, and leaks no watch")
    func observes() throws {
        let rig = try RouterRig()
        grant(rig, 0x10)
        let observer = rig.call(.observe, LeaderRequest(name: "e").encoded())
        let work = observer.work
        rig.settle()
        #expect(observer.isOpen && observer.messages.isEmpty)
        _ = rig.call(
            .campaign, CampaignRequest(name: "e", lease: 0x10, value: "one").encoded())
        rig.settle()
        _ = rig.call(
            .campaign, CampaignRequest(name: "e", lease: 0x10, value: "two").encoded())
        rig.settle()
        let values = try observer.messages.map { message in
            try DecodedLeaderResponse(decoding: message).kv.value
        }
        #expect(values == ["one", "two"])
        rig.router.cancel(work)
        rig.settle()
        #expect(rig.rig.status.counts.watchers.now == 0)
        #expect(rig.rig.status.counts.watchStreams.now == 0)
    }

    // Without this, it is elected with its old value, and proclaims the new one after that.
    @Test("X4: a candidate that campaigns again is announced only with its new value")
    func campaignsAgain() throws {
        let rig = try RouterRig()
        grant(rig, 0x10)
        grant(rig, 0x20)
        for (lease, value) in [(0x10, "one"), (0x20, "old"), (0x20, "new")] as [(Int64, Bytes)] {
            _ = rig.call(
                .campaign, CampaignRequest(name: "e", lease: lease, value: value).encoded())
            rig.settle()
        }
        let observer = rig.call(.observe, LeaderRequest(name: "e").encoded())
        rig.settle()
        _ = rig.call(.unlock, UnlockRequest(key: "e/10").encoded())
        rig.settle()
        let values = try observer.messages.map { message in
            try DecodedLeaderResponse(decoding: message).kv.value
        }
        #expect(values == ["one", "new"])
        rig.router.cancel(observer.work)
    }

    @Test("R15: a stream is cut into messages of which only the last has the header")
    func rangeStream() throws {
        let rig = try RouterRig()
        for number in 0..<25 {
            var put = PutRequest()
            put.key = Bytes("k\(number + 10)")
            put.value = Bytes([UInt8](repeating: 1, count: 20_000))
            _ = rig.call(.put, put.encoded())
        }
        rig.settle()
        var request = RangeRequest()
        request.key = "k"
        request.rangeEnd = "l"
        let call = rig.call(.rangeStream, request.encoded())
        rig.settle()
        #expect(call.status == .ok)
        let chunks = try call.messages.map { message in
            var reader = ProtoReader(message)
            let field = try #require(try reader.nextField())
            var range = ReceivedRangeResponse()
            try reader.message(field, into: &range)
            return range
        }
        #expect(chunks.count > 3 && chunks[0].kvs.count <= 10)
        #expect(chunks.flatMap(\.kvs).map(\.key) == (10..<35).map { Bytes("k\($0)") })
        for chunk in chunks.dropLast() {
            #expect(chunk.header == .empty && chunk.count == 0)
        }
        #expect(chunks.last?.header.revision == 26 && chunks.last?.count == 25)

        request.sortTarget = .mod
        request.sortOrder = .ascend
        #expect(
            rig.call(.rangeStream, request.encoded()).status
                == EtcdError.rangeStreamSortOrder.status)
        request.sortTarget = .key
        request.minModRevision = 1
        #expect(
            rig.call(.rangeStream, request.encoded()).status == EtcdError.rangeStreamFilter.status)
        request.minModRevision = 0
        request.revision = 99
        let future = rig.call(.rangeStream, request.encoded())
        rig.settle()
        #expect(future.status == EtcdError.futureRevision.status)
    }
}

/// What a test reads of a LeaderResponse.
private struct DecodedLeaderResponse: WireDecodable {
    var kv = WireKeyValue()

    static var empty: Self { Self() }

    mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 2: try reader.message(field, into: &kv)
            default: try reader.skip(field)
            }
        }
    }
}
