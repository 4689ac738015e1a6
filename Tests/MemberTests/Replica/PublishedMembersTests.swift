// PublishedMembersTests.swift: what a member stores about the others and about its own row in the member table.
// Belongs here: the type alone. Never here: membership changes (ReplicaMembersTests.swift).

import Raft
import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct PublishedMembersTests {
    private static let own = MemberRow(
        id: 1, name: "one", peerURLs: ["http://a:1"], clientURLs: ["http://a:2"],
        role: .voter)

    private static func tick(_ milliseconds: UInt64) -> Tick { Tick(milliseconds: milliseconds) }

    @Test("K9: a member publishes itself once, if the table is readable and its entry differs")
    func publish() {
        var published = PublishedMembers(of: 1, publishing: Self.own)
        var old = Self.own
        old.name = ""
        func begins() -> Bool { published.beginPublishing() }
        #expect(!begins())
        _ = published.update([old], removed: [], declared: .anyNumber)
        #expect(begins() && !begins())
        // The request had no effect
        published.endPublishing()
        #expect(begins())
        published.endPublishing()
        published.invalidate()
        #expect(!published.isKnown && !begins())
        _ = published.update([Self.own], removed: [], declared: .anyNumber)
        #expect(published.isKnown && !begins())
    }

    @Test("K5: a member is notified of its removal once")
    func removed() {
        var published = PublishedMembers(of: 1, publishing: Self.own)
        let tables: [[MemberID]] = [[2], [1, 2], [1, 2]]
        let hears = tables.map {
            published.update([], removed: $0, declared: .anyNumber)
        }
        #expect(hears == [false, true, false])
    }

    @Test("K6: a contact is steady some time after the last connection broke")
    func contacts() {
        var published = PublishedMembers(of: 1, publishing: Self.own)
        let steady = ClusterView.steadyMilliseconds
        #expect(published.contact(with: 2, isResponsive: true, now: Self.tick(0)) == .none)
        published.connected(2, now: Self.tick(0))
        published.connected(2, now: Self.tick(100))
        #expect(
            published.contact(with: 2, isResponsive: true, now: Self.tick(steady - 1)) == .recent)
        #expect(published.contact(with: 2, isResponsive: true, now: Self.tick(steady)) == .steady)
        #expect(
            published.contact(with: 2, isResponsive: false, now: Self.tick(steady)) == .unresponsive
        )
        published.disconnected(2, now: Self.tick(steady))
        #expect(published.contact(with: 2, isResponsive: true, now: Self.tick(steady)) == .recent)
        published.disconnected(2, now: Self.tick(steady))
        #expect(published.contact(with: 2, isResponsive: true, now: Self.tick(3 * steady)) == .none)
    }

    @Test("K6: a learner's progress is compared with an earlier commit index")
    func promotion() {
        var published = PublishedMembers(of: 1, publishing: Self.own)
        func mark(_ commit: UInt64, at time: UInt64) -> UInt64 {
            published.promotionMark(commit: LogIndex(commit), now: Self.tick(time), age: 1000)
                .rawValue
        }
        #expect([mark(5, at: 1000), mark(9, at: 1999), mark(9, at: 2000)] == [5, 5, 9])
    }
}
