// RaftMessageCodecTests.swift: members send the consensus core's messages as the library's own encoding has them.
// Belongs here: that both agree. Elsewhere: hostile numbers and earlier releases (ClusterFaultTests.swift), the
// library's encoding in isolation (MessageBytesTests.swift).

import Raft
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct RaftMessageCodecTests {
    @Test("codec: an unstamped message has the library's encoding, and both decoders read it")
    func same() throws {
        let last = EntryID(term: Term(2), index: LogIndex(700))
        let entries = [[], [1, 2, 3]].enumerated().map { place, payload in
            Entry(
                id: EntryID(term: Term(3), index: LogIndex(701 + UInt64(place))),
                kind: payload.isEmpty ? .noop : .normal, payload: payload)
        }
        let bodies: [Message.Body] = [
            .voteRequest(last: last, isTransfer: true),
            .append(previous: last, entries: entries, commit: LogIndex(699)),
            .committed(last: last),
            .readIndexAnswer(context: ReadContext(5), index: LogIndex(6), round: ReadRound(7)),
        ]
        for body in bodies {
            let message = Message(from: MemberID(1), to: MemberID(2), term: Term(3), body: body)
            let sent = RaftMessageFields(message, stamp: SenderStamp()).encoded()
            #expect(sent == message.encoded)
            let stamped = RaftMessageFields(
                message, stamp: SenderStamp(incarnation: 9, isDiskFull: true)
            ).encoded()
            #expect(Message(encoded: stamped) == message)
            #expect(try RaftMessageFields(decoding: message.encoded).message == message)
        }
    }
}
