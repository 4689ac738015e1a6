// MembershipLogTests.swift: the messages for membership changes, and member names in log fields.
// Belongs here: made-up member lists. Never here: real processes (Tests/Conformance/test_log_lines.py).

import Logging
import Raft
import Storage
import Testing

@testable import MemberTestSupport
@testable import Server

@Suite struct MembershipLogTests {
    private func row(_ id: UInt64, _ name: String, _ role: MemberRow.Role = .voter) -> MemberRow {
        MemberRow(id: id, name: name, peerURLs: ["http://a:2380"], clientURLs: [], role: role)
    }

    private func messages(_ old: [MemberRow], _ new: [MemberRow]) -> [String] {
        MembershipLog.changes(from: old, to: new).map { $0.message }
    }

    @Test("the initial list marks learners, and shows the ID of a member without a name")
    func summary() {
        let text = MembershipLog.summary(of: [row(1, "n1"), row(0xb2, "", .learner)])
        #expect(text == "cluster members: n1, member b2 (learner)")
    }

    @Test("the same members in another order are no change")
    func unchanged() {
        let first = row(1, "n1")
        let second = row(2, "n2")
        #expect(messages([first, second], [second, first]).isEmpty)
    }

    @Test("a member is added, promoted, demoted and removed")
    func roles() {
        let voter = row(4, "n4")
        let learner = row(4, "n4", .joining)
        #expect(messages([], [learner]) == ["added n4 as a learner"])
        #expect(messages([learner], [voter]) == ["promoted n4 to voter"])
        #expect(messages([voter], [learner]) == ["demoted n4 to learner"])
        #expect(messages([voter], []) == ["removed n4"])
    }

    @Test("a replacement under the same name is a removal and an addition")
    func replacement() {
        let changes = MembershipLog.changes(from: [row(4, "n4")], to: [row(5, "n4")])
        let expected = [
            MembershipLog.Change(member: 4, message: "removed n4"),
            MembershipLog.Change(member: 5, message: "added n4 as a voter"),
        ]
        #expect(changes == expected)
    }

    @Test("a new name and new URLs each get a message")
    func attributes() {
        var started = row(4, "n4")
        started.peerURLs = ["http://b:2380"]
        started.clientURLs = ["http://b:2379", "http://c:2379"]
        let expected = [
            "member 4 is now named n4", "set the peer URLs of n4 to http://b:2380",
            "set the client URLs of n4 to http://b:2379,http://c:2379",
        ]
        #expect(messages([row(4, "")], [started]) == expected)
    }

    @Test("a field with a known ID gets a name, also after the member was removed")
    func names() {
        let names = MemberNames()
        names.record([row(0xb2, "n2"), row(3, "")])
        names.record([row(1, "n1")])
        var metadata: Logger.Metadata = ["leader": "1", "member": "b2", "to": "3", "term": "1"]
        var expected = metadata
        expected["leader-name"] = .string("n1")
        expected["member-name"] = .string("n2")
        names.addNames(to: &metadata)
        #expect(metadata == expected)
    }
}
