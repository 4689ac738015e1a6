// MessageBytesTests.swift: messages survive being sent as bytes, and bytes that are no message are told apart.
// Belongs here: the public encoding. Elsewhere: that Martlet's members send the same (RaftMessageCodecTests.swift).

import Raft
import Testing

@Suite("message bytes")
struct MessageBytesTests {
    private static let last = EntryID(term: Term(3), index: LogIndex(300))

    private static let bodies: [Message.Body] = [
        .preVoteRequest(last: last), .preVoteAnswer(granted: true), .preVoteAnswer(granted: false),
        .voteRequest(last: last), .voteRequest(last: last, isTransfer: true),
        .voteAnswer(granted: true), .append(previous: .zero, entries: [], commit: .zero),
        .append(
            previous: last,
            entries: [
                Entry(
                    id: EntryID(term: Term(3), index: LogIndex(301)), kind: .normal,
                    payload: (0...255).map { UInt8($0) }),
                Entry(
                    id: EntryID(term: Term(4), index: LogIndex(302)), kind: .noop, payload: []),
                Entry(
                    id: EntryID(term: Term(4), index: LogIndex(303)), kind: .membership,
                    payload: [0]),
            ], commit: LogIndex(299)),
        .committed(last: last), .appendAccepted(match: LogIndex(1 << 62)),
        .appendRejected(previous: LogIndex(12), hint: last),
        .heartbeat(commit: LogIndex(7), round: ReadRound(8)), .heartbeatAnswer(round: ReadRound(9)),
        .readIndexRequest(context: ReadContext(.max), heard: ReadRound(2)),
        .readIndexAnswer(context: ReadContext(5), index: nil),
        .readIndexAnswer(context: ReadContext(5), index: LogIndex(6), round: ReadRound(7)),
        .timeoutNow, .snapshotOffer(last: last),
    ]

    private static func message(_ body: Message.Body) -> Message {
        Message(from: MemberID(1), to: MemberID(.max), term: Term(4), body: body)
    }

    @Test("message: what is read is what was written", arguments: bodies.indices)
    func roundTrip(_ place: Int) {
        let message = Self.message(Self.bodies[place])
        #expect(Message(encoded: message.encoded) == message)
    }

    @Test("message: fields of a later version are passed over, whatever their width")
    func laterFields() {
        let message = Self.message(.heartbeat(commit: LogIndex(7), round: ReadRound(8)))
        var more: [UInt8] = [14 << 3, 0x81, 0x01]
        more += [15 << 3 | 2, 3, 1, 2, 3]
        more += [13 << 3 | 1, 1, 2, 3, 4, 5, 6, 7, 8]
        more += [12 << 3 | 5, 1, 2, 3, 4]
        #expect(Message(encoded: more + message.encoded + more) == message)
    }

    @Test("message: bytes that are cut off or changed never trap, and are no other append")
    func corrupt() {
        for body in Self.bodies {
            let bytes = Self.message(body).encoded
            for count in bytes.indices {
                let cut = Message(encoded: Array(bytes[..<count]))
                #expect(cut != Self.message(body))
                var changed = bytes
                changed[count] ^= 0xFF
                _ = Message(encoded: changed)
            }
        }
        #expect(Message(encoded: []) == nil)
        // A length beyond the end, a number without one, a kind and an index that nobody honest sends.
        for bytes in [[8 << 3 | 2, 200], [8, 0xFF], [8, 99]] as [[UInt8]] {
            #expect(Message(encoded: bytes) == nil)
        }
        let far = Self.message(.appendAccepted(match: LogIndex(.max)))
        #expect(Message(encoded: far.encoded) == nil)
    }
}
