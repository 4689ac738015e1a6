// WireRandomTests.swift: the codec under random messages and random bytes, with fixed seeds.
// Belongs here: properties that hold for all input. Never here: single cases.
// Source: what is written is read back the same; no bytes make a decoder trap.

import Testing

@testable import Etcd
@testable import EtcdTestSupport

@Suite("wire: random")
struct WireRandomTests {
    private func roundTrip<Message: WireMessage>(_ message: Message) throws {
        #expect(try Message(decoding: message.encoded()) == message)
    }

    @Test("requests round-trip", arguments: 0..<8 as Range<UInt64>)
    func requests(seed: UInt64) throws {
        var random = WireRandom(seed: seed)
        for _ in 0..<100 {
            try roundTrip(random.rangeRequest())
            try roundTrip(random.putRequest())
            try roundTrip(random.deleteRangeRequest())
            try roundTrip(random.compare())
            try roundTrip(random.txnRequest())
            try roundTrip(random.watchRequest())
            try roundTrip(CompactionRequest(revision: random.int64(), physical: random.bool()))
            try roundTrip(LeaseGrantRequest(ttl: random.int64(), id: random.int64()))
            try roundTrip(LeaseTimeToLiveRequest(id: random.int64(), keys: random.bool()))
            try roundTrip(
                AlarmRequest(
                    action: .init(rawValue: random.int32()), memberID: random.uint64(),
                    alarm: .init(rawValue: random.int32())))
            try roundTrip(
                MemberUpdateRequest(
                    id: random.uint64(), peerURLs: random.list(upTo: 4) { $0.text() }))
            try roundTrip(
                PublishMemberRequest(
                    id: random.uint64(), name: random.text(),
                    clientURLs: random.list(upTo: 4) { $0.text() }))
            try roundTrip(
                MemberReplaceRequest(oldID: random.uint64(), name: random.text()))
            try roundTrip(BootstrapRequest(memberID: random.uint64()))
            try roundTrip(
                BootstrapResponse(
                    clusterID: random.uint64(), responderID: random.uint64(),
                    members: random.list(upTo: 4) {
                        WireMember(
                            id: $0.uint64(), name: $0.text(),
                            peerURLs: $0.list(upTo: 3) { $0.text() },
                            clientURLs: $0.list(upTo: 3) { $0.text() }, isLearner: $0.bool())
                    }, isRemoved: random.bool(), mayBeStale: random.bool()))
            try roundTrip(
                DowngradeRequest(action: .init(rawValue: random.int32()), version: random.text()))
        }
    }

    private func keyValue(_ random: inout WireRandom) -> WireKeyValue {
        WireKeyValue(
            key: random.bytes(), createRevision: random.int64(), modRevision: random.int64(),
            version: random.int64(), value: random.bytes(), lease: random.int64())
    }

    @Test("range responses round-trip, and their length is known beforehand")
    func ranges() throws {
        var random = WireRandom(seed: 21)
        for _ in 0..<300 {
            let expected = ReceivedRangeResponse(
                sentHeader: random.header(),
                kvs: random.list(upTo: 20) { keyValue(&$0) }, more: random.bool(),
                count: random.int64())
            let header = expected.header
            var size = RangeResponseSize(header)
            var writer = ProtoWriter()
            writer.beginRangeResponse(header)
            for kv in expected.kvs {
                kv.withView { view in
                    size.add(view)
                    writer.appendRangeKV(view)
                }
            }
            size.end(more: expected.more, count: expected.count)
            writer.endRangeResponse(more: expected.more, count: expected.count)
            #expect(writer.count == size.bytes)
            #expect(try ReceivedRangeResponse(decoding: writer.take()) == expected)
        }
    }

    @Test("watch responses round-trip, and their length is known beforehand")
    func watches() throws {
        var random = WireRandom(seed: 22)
        for _ in 0..<300 {
            let head = WatchResponseHead(
                header: random.header(), watchID: random.int64(), created: random.bool(),
                canceled: random.bool(), compactRevision: random.int64(),
                cancelReason: random.text(), fragment: random.bool())
            let events = random.list(upTo: 5) { random in
                ReceivedEvent.with {
                    $0.type = random.bool() ? 1 : 0
                    $0.kv = keyValue(&random)
                    $0.prevKV = random.bool() ? keyValue(&random) : nil
                }
            }
            let encoded = try events.map { event in
                let type = try #require(EventType(rawValue: event.type))
                return event.kv.withView { kv in
                    event.prevKV?.withView { EncodedEvent(type: type, kv: kv, previous: $0) }
                        ?? EncodedEvent(type: type, kv: kv, previous: nil)
                }
            }
            var writer = ProtoWriter()
            writer.beginWatchResponse(head)
            for event in encoded { writer.appendEvent(event) }
            #expect(writer.count == encoded.reduce(head.encodedSize) { $0 + $1.field.count })
            let expected = ReceivedWatchResponse(
                sentHeader: head.header, watchID: head.watchID,
                created: head.created, canceled: head.canceled,
                compactRevision: head.compactRevision, cancelReason: head.cancelReason,
                fragment: head.fragment, events: events)
            #expect(try ReceivedWatchResponse(decoding: writer.take()) == expected)
        }
    }

    @Test("transaction responses round-trip, with any nesting")
    func txns() throws {
        var random = WireRandom(seed: 23)
        for _ in 0..<300 {
            let expected = txn(&random, depth: 3)
            let header = expected.header
            var responses = DeferredLengths()
            write(expected.responses, &responses)
            let bytes = responses.take {
                $0.beginTxnResponse(header, succeeded: expected.succeeded)
            }
            #expect(try ReceivedTxnResponse(decoding: bytes) == expected)
        }
    }

    private func txn(_ random: inout WireRandom, depth: Int) -> ReceivedTxnResponse {
        ReceivedTxnResponse(
            sentHeader: random.header(), succeeded: random.bool(),
            responses: random.list(upTo: 4) { random in
                let header = random.header()
                switch Int.random(in: 0..<(depth > 0 ? 4 : 3), using: &random) {
                case 0:
                    return .range(
                        ReceivedRangeResponse(
                            sentHeader: header, kvs: random.list(upTo: 3) { keyValue(&$0) },
                            count: random.int64()))
                case 1:
                    return .put(ReceivedPutResponse(sentHeader: header, prevKV: keyValue(&random)))
                case 2:
                    return .deleteRange(
                        ReceivedDeleteRangeResponse(
                            sentHeader: header, deleted: random.int64(),
                            prevKVs: random.list(upTo: 3) { keyValue(&$0) }))
                default:
                    return .txn(txn(&random, depth: depth - 1))
                }
            })
    }

    private func write(_ responses: [ReceivedResponseOp], _ output: inout DeferredLengths) {
        for response in responses {
            switch response {
            case .none:
                Issue.record("a transaction without a response")
            case .range(let range):
                output.openResponseOp(.range)
                output.content.beginRangeResponse(range.header)
                for kv in range.kvs { kv.withView { output.content.appendRangeKV($0) } }
                output.content.endRangeResponse(more: range.more, count: range.count)
                output.closeResponseOp()
            case .put(let put):
                output.openResponseOp(.put)
                put.prevKV?.withView {
                    output.content.putResponse(put.header, previous: $0)
                }
                output.closeResponseOp()
            case .deleteRange(let delete):
                output.openResponseOp(.deleteRange)
                let start = output.content.count
                for kv in delete.prevKVs { kv.withView { output.content.appendDeletedKV($0) } }
                output.content.endDeleteRangeResponse(
                    from: start, delete.header, deleted: delete.deleted)
                output.closeResponseOp()
            case .txn(let nested):
                output.openResponseOp(.txn)
                output.content.beginTxnResponse(
                    nested.header, succeeded: nested.succeeded)
                write(nested.responses, &output)
                output.closeResponseOp()
            }
        }
    }

    @Test("no bytes make a decoder trap", arguments: 0..<4 as Range<UInt64>)
    func noise(seed: UInt64) {
        var random = WireRandom(seed: seed)
        var accepted = 0
        for _ in 0..<800 {
            // Small bytes are likely tags and lengths, so decoders get further than into the first.
            let bytes = random.array(upTo: 40).map { random.bool() ? $0 & 0x1f : $0 }
            for selector in 0..<decodeAnySelectorCount {
                if decodeAny(bytes, selector: UInt8(selector)) { accepted += 1 }
            }
        }
        #expect(accepted > 0)
    }

    @Test("no corruption of a real message makes a decoder trap", arguments: 0..<4 as Range<UInt64>)
    func corruption(seed: UInt64) {
        var random = WireRandom(seed: seed)
        var accepted = 0
        var refused = 0
        for _ in 0..<300 {
            let messages = [
                random.txnRequest().encoded(), random.watchRequest().encoded(),
                random.rangeRequest().encoded(),
            ]
            for var bytes in messages where !bytes.isEmpty {
                for _ in 0...Int.random(in: 0..<3, using: &random) {
                    let position = Int.random(in: 0..<bytes.count, using: &random)
                    bytes[position] = UInt8(truncatingIfNeeded: random.next())
                }
                for selector: UInt8 in [0, 1, 3, 5] {
                    if decodeAny(bytes, selector: selector) {
                        accepted += 1
                    } else {
                        refused += 1
                    }
                }
            }
        }
        #expect(accepted > 0)
        #expect(refused > 0)
    }
}
