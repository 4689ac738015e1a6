// PeerDirectoryTests.swift: who may connect, and what a joining member learns.
// Belongs here: Cluster/PeerDirectory.swift alone. Never here: connections.
// Source: Rules.md K5, K10.

import Calls
import Raft
import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Settings

@Suite struct PeerDirectoryTests {
    private static let identity = Identity(clusterID: 0xc1, memberID: 1)

    private static func row(_ id: UInt64) -> MemberRow {
        MemberRow(
            id: id, name: "m\(id)", peerURLs: ["http://127.0.0.1:\(2380 + id)"], clientURLs: [],
            role: .voter)
    }

    @Test("K10: only an initial member without data reports that it has none")
    func beforeBootstrap() throws {
        let initialMember = PeerDirectory(
            [Self.row(1), Self.row(2)], ownID: 1, isBootstrapping: true, status: SharedStatus())
        let response = try #require(
            initialMember.respond(to: BootstrapRequest(), by: Self.identity))
        #expect(response.isBootstrapping && response.members.isEmpty && response.clusterID == 0xc1)
        let joining = PeerDirectory(
            [Self.row(1), Self.row(2)], ownID: 2, isBootstrapping: false, status: SharedStatus())
        #expect(joining.respond(to: BootstrapRequest(), by: Self.identity) == nil)
    }

    // From scenario elections with --short, seed 9300440: two of four initial members have voted and are restarted.
    // Without this, the other two wait forever for a quorum to bootstrap.
    @Test("K10: initial members restarted after a vote count only once all respond")
    func undecided() throws {
        let initialMember = PeerDirectory(
            [Self.row(1), Self.row(2)], ownID: 1, isBootstrapping: false, isUndecided: true,
            status: SharedStatus())
        let response = try #require(
            initialMember.respond(to: BootstrapRequest(), by: Self.identity))
        #expect(response.isBootstrapping && response.isUndecided)
        guard case .undecided = BootstrapVerdict(response, to: Self.identity) else {
            Issue.record("\(response)")
            return
        }
        #expect(BootstrapVerdict.allowsVoting([.agrees, .undecided, .undecided]))
        #expect(BootstrapVerdict.allowsVoting([.agrees, .agrees, .none]))
        #expect(!BootstrapVerdict.allowsVoting([.agrees, .undecided, .none]))
        #expect(!BootstrapVerdict.allowsVoting([.undecided, .none]))
        initialMember.set([Self.row(1)], removed: [])
        #expect(
            initialMember.respond(to: BootstrapRequest(), by: Self.identity)?.isUndecided == false)
    }

    /// What an initial member without data concludes from a peer's encoded response.
    private static func word(
        of directory: PeerDirectory, to id: UInt64
    ) throws -> BootstrapVerdict {
        let response = try #require(
            directory.respond(to: BootstrapRequest(memberID: id), by: identity))
        return BootstrapVerdict(
            try BootstrapResponse(decoding: response.encoded()),
            to: Identity(clusterID: 0xc1, memberID: id))
    }

    /// Whether an initial member without data is taken for one whose disk was lost.
    private static func isRefused(_ id: UInt64, by directory: PeerDirectory) throws -> Bool {
        switch try word(of: directory, to: id) {
        case .agrees, .running: return false
        case .alreadyParticipated:
            let member = MemberID(id)
            #expect(
                BootstrapError(.alreadyParticipated, to: member) == .alreadyBootstrapped(member))
            return true
        case let other:
            Issue.record("\(other)")
            return false
        }
    }

    /// Without this, one that was cut off before an initial member published anything confirms that initial member once
    /// its disk is lost: the two have a quorum, and what that one has committed with the third is gone.
    @Test("K10: once a cluster exists, only its leader confirms an empty initial member")
    func tableOfThePast() throws {
        let status = SharedStatus()
        let directory = PeerDirectory(
            [1, 2, 3].map(Self.row), ownID: 1, isBootstrapping: false, status: status)
        directory.set([1, 2, 3].map(Self.row), removed: [])
        #expect(try Self.word(of: directory, to: 3) == .running)
        // It was elected, but its table is still the old one.
        status.raft.term = 2
        status.raft.leader = 1
        #expect(try Self.word(of: directory, to: 3) == .running)
        var state = StoreState.empty
        state.term = 2
        status.published.publish(state, freePages: 0)
        #expect(try Self.word(of: directory, to: 3) == .admits)
        #expect(
            !BootstrapVerdict.allowsVoting([.running, .none])
                && !BootstrapVerdict.allowsVoting([.running, .running]))
        // Nor do two that both lost their disks confirm each other beside one that has its data.
        #expect(!BootstrapVerdict.allowsVoting([.running, .agrees]))
        // A member that starts late in a serving cluster needs no further confirmation.
        #expect(BootstrapVerdict.allowsVoting([.admits, .none]))
        #expect(BootstrapVerdict.allowsVoting([.running, .admits, .none, .none]))
    }

    private static func message(from id: UInt64, _ body: Message.Body) -> Message {
        Message(from: MemberID(id), to: MemberID(1), term: Term(1), body: body)
    }

    // Client URLs are published only after the first election: if they are the proof, one that loses its disk before
    // votes once more.
    @Test(
        "K10: a once active initial member is refused without data, even with no URLs published")
    func participants() throws {
        let bodies: [(body: Message.Body, takesPart: Bool)] = [
            (.voteAnswer(granted: true), true), (.voteAnswer(granted: false), false),
            (.appendAccepted(match: LogIndex(1)), true), (.appendAccepted(match: .zero), false),
            (.append(previous: .zero, entries: [], commit: .zero), true),
            (.committed(last: EntryID(term: Term(1), index: LogIndex(1))), true),
            (.heartbeat(commit: .zero, round: .zero), true),
            // These may leave before anything is on the disk.
            (.preVoteAnswer(granted: true), false), (.voteRequest(last: .zero), false),
            (.heartbeatAnswer(round: .zero), false),
        ]
        let rows = [1, 2, 3].map(Self.row)
        for (body, takesPart) in bodies {
            let directory = PeerDirectory(
                rows, ownID: 1, isBootstrapping: true, status: SharedStatus())
            directory.noteParticipation(from: Self.message(from: 2, body))
            #expect(try Self.isRefused(2, by: directory) == takesPart, "bootstrap: \(body)")
            #expect(try !Self.isRefused(3, by: directory))
            directory.set(rows, removed: [])
            #expect(try Self.isRefused(2, by: directory) == takesPart, "known: \(body)")
            #expect(try !Self.isRefused(3, by: directory))
        }
    }

    @Test("K10: participation is recorded only for members, also before the tables exist")
    func participantsOfRestarted() throws {
        let rows = [1, 2].map(Self.row)
        let directory = PeerDirectory(
            rows, ownID: 1, isBootstrapping: false, status: SharedStatus())
        for id: UInt64 in 2...9 {
            directory.noteParticipation(from: Self.message(from: id, .voteAnswer(granted: true)))
        }
        #expect(try Self.isRefused(2, by: directory))
        #expect(directory.respond(to: BootstrapRequest(memberID: 3), by: Self.identity) == nil)
        // Once all initial members have published their URLs the table is authoritative, and nothing is noted any more.
        let published = [1, 2, 3].map { (id: UInt64) -> MemberRow in
            var row = Self.row(id)
            row.clientURLs = ["http://127.0.0.1:\(12380 + id)"]
            return row
        }
        directory.set(published, removed: [])
        directory.noteParticipation(from: Self.message(from: 3, .voteAnswer(granted: true)))
        let response = directory.respond(to: BootstrapRequest(memberID: 3), by: Self.identity)
        #expect(response?.hasParticipated == false)
        #expect(try Self.isRefused(3, by: directory))
    }

    @Test("K5, K10: a joining member learns the members, and whether its id was removed")
    func responses() throws {
        let directory = PeerDirectory(
            [Self.row(1)], ownID: 1, isBootstrapping: true, status: SharedStatus())
        directory.set([Self.row(1), Self.row(3)], removed: [2])
        let received = try #require(
            directory.respond(to: BootstrapRequest(memberID: 3), by: Self.identity))
        #expect(received.members.map(\.id) == [1, 3])
        #expect(received.clusterID == 0xc1 && received.responderID == 1 && !received.isRemoved)
        let gone = directory.respond(to: BootstrapRequest(memberID: 2), by: Self.identity)
        #expect(gone?.isRemoved == true)
        #expect(directory.members.map(\.id) == [1, 3])
    }

    // Without this, one that was away tells a member without data that it has never started, though it has voted: it
    // does so once more.
    @Test("K10: a member that is not the leader marks its member list as possibly stale")
    func oldList() throws {
        let status = SharedStatus()
        let directory = PeerDirectory(
            [Self.row(1)], ownID: 1, isBootstrapping: false, status: status)
        directory.set([Self.row(1), Self.row(2)], removed: [])
        for (leader, mayBeOld) in [(nil, true), (2, true), (1, false)] as [(MemberID?, Bool)] {
            status.raft.leader = leader
            let response = try #require(
                directory.respond(to: BootstrapRequest(), by: Self.identity))
            #expect(try BootstrapResponse(decoding: response.encoded()).mayBeStale == mayBeOld)
        }
    }

    private static func hello(
        _ id: UInt64, incarnation: UInt64 = 0xF1, last: UInt64 = 9, port: UInt64? = nil,
        channel: PeerChannel = .log
    ) -> PeerHello {
        PeerHello(
            identity: PeerIdentity(
                clusterID: 0xc1, memberID: id, name: "m\(id)",
                url: "http://127.0.0.1:\(port ?? 2380 + id)"),
            history: PeerHistory(incarnation: incarnation, lastTerm: 2, lastIndex: last),
            to: 1, channel: channel)
    }

    @Test("K5: an unknown peer is admitted only while no leader is known, and a removed one never")
    func strangers() {
        let status = SharedStatus()
        let directory = PeerDirectory(
            [Self.row(1), Self.row(2)], ownID: 1, isBootstrapping: true, status: status)
        directory.set([Self.row(1), Self.row(2)], removed: [7])
        status.raft.leader = 2
        #expect(directory.admits(Self.hello(3)) != .accept)
        status.raft.leader = nil
        // Without data of its own this member can't tell, and takes the log from it alone.
        #expect(directory.admits(Self.hello(3, channel: .forward)) != .accept)
        #expect(directory.admits(Self.hello(3, channel: .snapshot)) != .accept)
        #expect(directory.admits(Self.hello(3)) == .accept)
        // A leader of an older release has no number to report. It was refused, and a member that was upgraded while
        // that one joined heard of no leader.
        #expect(directory.admits(Self.hello(3, incarnation: 0, channel: .forward)) != .accept)
        #expect(directory.admits(Self.hello(3, incarnation: 0)) == .accept)
        // A peer with a certificate but without the cluster's data is not a member.
        status.replica.incarnation = 0xF1
        #expect(directory.admits(Self.hello(3, incarnation: 0xF2)) != .accept)
        status.raft.note(last: EntryID(term: Term(2), index: LogIndex(9)))
        #expect(directory.admits(Self.hello(3, incarnation: 0)) != .accept)
        // Nor does one with older data know of members that this one does not.
        #expect(directory.admits(Self.hello(3, last: 8)) != .accept)
        #expect(directory.admits(Self.hello(3)) == .accept)
        #expect(directory.isProvisionalPeer(3) && directory.peersToDial.map(\.id) == [1, 2, 3])
        #expect(directory.members.map(\.id) == [1, 2])
        #expect(directory.admits(Self.hello(7)) != .accept)
        // It leads: an older table that lacks it does not cut it off, and it may connect again.
        status.raft.leader = 3
        directory.set([Self.row(1)], removed: [2, 7])
        #expect(directory.isProvisionalPeer(3) && directory.admits(Self.hello(3)) == .accept)
        // Once it is in the table it is no longer an unknown peer.
        directory.set([Self.row(1), Self.row(3)], removed: [2, 7])
        #expect(!directory.isProvisionalPeer(3) && directory.peersToDial.map(\.id) == [1, 3])
    }

    /// If a member is down while another moves, it finds nobody at the old address, and without this it does not
    /// respond to the new one.
    @Test("K5: a leader at an unlisted address is also dialed at that address")
    func moved() {
        let status = SharedStatus()
        let directory = PeerDirectory(
            [Self.row(1), Self.row(2), Self.row(3)], ownID: 1, isBootstrapping: false,
            status: status)
        directory.set([Self.row(1), Self.row(2), Self.row(3)], removed: [])
        status.raft.note(last: EntryID(term: Term(2), index: LogIndex(9)))
        func urls(_ id: UInt64) -> [String] {
            directory.peersToDial.first { $0.id == id }?.peerURLs ?? []
        }
        let old = urls(2)
        // Nor is an old copy believed before there is an incarnation, during an upgrade.
        #expect(directory.admits(Self.hello(2, incarnation: 0, last: 7, port: 9000)) == .accept)
        #expect(urls(2) == old && !directory.isProvisionalPeer(2))
        status.replica.incarnation = 0xF1
        // An old copy of one that moved, which may still start, knows nothing newer.
        #expect(directory.admits(Self.hello(2, last: 7, port: 9000)) == .accept)
        #expect(urls(2) == old && !directory.isProvisionalPeer(2))
        #expect(directory.admits(Self.hello(2, port: 9000)) == .accept)
        #expect(urls(2) == old + ["http://127.0.0.1:9000"] && directory.isProvisionalPeer(2))
        #expect(directory.members.first { $0.id == 2 }?.peerURLs == old)
        // It leads, and an older table does not cut it off.
        status.raft.leader = 2
        directory.set([Self.row(1), Self.row(2)], removed: [3])
        #expect(urls(2) == old + ["http://127.0.0.1:9000"])
        // Once the table has the address nothing is left to add.
        var row = Self.row(2)
        row.peerURLs = ["http://127.0.0.1:9000"]
        directory.set([Self.row(1), row], removed: [3])
        #expect(urls(2) == row.peerURLs && !directory.isProvisionalPeer(2))
    }

    @Test("K7: a member at an unlisted URL counts as moved, unless it was removed")
    func elsewhere() {
        let directory = PeerDirectory(
            [Self.row(1), Self.row(2)], ownID: 1, isBootstrapping: false, status: SharedStatus())
        directory.set([Self.row(1), Self.row(2)], removed: [7])
        #expect(!directory.hasUnknownURL(Self.hello(2)))
        #expect(!directory.hasUnknownURL(Self.hello(7)))
        #expect(directory.hasUnknownURL(Self.hello(3)))
        let moved = Self.hello(2, port: 9000)
        #expect(directory.hasUnknownURL(moved))
        // Once it was met there it is looked for.
        #expect(directory.admits(moved) == .accept)
        #expect(!directory.hasUnknownURL(moved))
    }

    // From scenario members, seed 4005517: the tables of a member that repeats the log from its beginning lack one that
    // was added later and leads. Without this, the member refuses it forever.
    @Test(
        "K5, K10: a joining member admits the peers it learned of until its tables catch up"
    )
    func joining() {
        let status = SharedStatus()
        let directory = PeerDirectory(
            [1, 2, 4, 5].map(Self.row), ownID: 5, isBootstrapping: false, status: status)
        status.raft.leader = 2
        #expect(directory.admits(Self.hello(4)) == .accept)
        // As the cluster was before 4 and 5 were added, and 3 was removed.
        directory.set([1, 2, 3].map(Self.row), removed: [])
        #expect(directory.admits(Self.hello(4)) == .accept && !directory.isProvisionalPeer(4))
        #expect(directory.admits(Self.hello(6)) != .accept)
        #expect(directory.peersToDial.map(\.id) == [1, 2, 3, 4, 5])
        #expect(directory.members.map(\.id) == [1, 2, 3])
        #expect(directory.respond(to: BootstrapRequest(), by: Self.identity) == nil)
        // One that was removed before this member joined is dropped, even if a peer listed it.
        directory.set([1, 3].map(Self.row), removed: [2])
        #expect(directory.admits(Self.hello(2)) != .accept)
        #expect(directory.admits(Self.hello(4)) == .accept)
        // Once they include its own addition, the tables are authoritative.
        directory.set([1, 5].map(Self.row), removed: [2, 3])
        #expect(directory.admits(Self.hello(4)) != .accept)
        #expect(directory.peersToDial.map(\.id) == [1, 5])
        #expect(directory.respond(to: BootstrapRequest(), by: Self.identity)?.members.count == 2)
    }

    @Test("K5: only a removed id is notified of removal, by any member of its incarnation")
    func removal() {
        let status = SharedStatus()
        let directory = PeerDirectory(
            [Self.row(1), Self.row(2)], ownID: 1, isBootstrapping: false, status: status)
        directory.set([Self.row(1), Self.row(2)], removed: [7])
        status.replica.incarnation = 0xF1
        #expect(
            directory.removalRefusal(of: Self.hello(7))?.contains("member 7 was removed") == true)
        #expect(directory.removalRefusal(of: Self.hello(7, incarnation: 0xF2)) == nil)
        #expect(directory.removalRefusal(of: Self.hello(7, channel: .bootstrap)) == nil)
        #expect(directory.removalRefusal(of: Self.hello(2)) == nil)
        // Nor does this probe make an unknown peer count as a new member.
        #expect(
            directory.removalRefusal(of: Self.hello(3)) == nil && !directory.isProvisionalPeer(3))
    }

    // If the leader has gone on writing while the other was down, it never responds to the other again without this,
    // and has no quorum to correct the URL.
    @Test("K7: with two voters, the peer is reached at its own URL, however short its log")
    func wrongURL() {
        let status = SharedStatus()
        let directory = PeerDirectory(
            [1, 2, 3].map(Self.row), ownID: 1, isBootstrapping: false, status: status)
        status.replica.incarnation = 0xF1
        status.raft.note(last: EntryID(term: Term(2), index: LogIndex(9)))
        func isMet(_ id: UInt64) -> Bool {
            directory.admits(Self.hello(id, last: 7, port: 9000)) == .accept
                && directory.isProvisionalPeer(MemberID(id))
        }
        // Of three, two could lose by an old copy what the third and the real one had committed.
        directory.set([1, 2, 3].map(Self.row), removed: [])
        #expect(!isMet(2))
        var learner = Self.row(3)
        learner.role = .learner
        directory.set([Self.row(1), Self.row(2), learner], removed: [])
        #expect(!isMet(3))
        status.raft.leader = 1
        #expect(!isMet(2))
        status.raft.leader = nil
        #expect(isMet(2))
        let urls = directory.peersToDial.first { $0.id == 2 }?.peerURLs
        #expect(urls == ["http://127.0.0.1:2382", "http://127.0.0.1:9000"])
    }
}
