// PeerEvidenceTests.swift: what a member concludes from the data that its peers show.
// Belongs here: the pure decisions, input by input. Never here: whole clusters (PeerAccidentTests.swift).

import Calls
import Raft
import SimulationDisk
import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Settings

@Suite struct PeerEvidenceTests {
    private static let identity = Identity(clusterID: 0xc1, memberID: 1)

    private static func row(_ id: UInt64, hasStarted: Bool = true) -> MemberRow {
        MemberRow(
            id: id, name: "m\(id)", peerURLs: ["http://10.0.0.\(id):2380"],
            clientURLs: hasStarted ? ["http://10.0.0.\(id):2379"] : [], role: .voter)
    }

    private static func hello(
        from: UInt64 = 2, cluster: UInt64 = 0xc1, to: UInt64 = 1, incarnation: UInt64 = 0xA,
        last: UInt64 = 9, url: String = "http://10.0.0.2:2380"
    ) -> PeerHello {
        PeerHello(
            identity: PeerIdentity(clusterID: cluster, memberID: from, name: "m", url: url),
            history: PeerHistory(incarnation: incarnation, lastTerm: 2, lastIndex: last), to: to,
            channel: .log)
    }

    /// A member that has just bootstrapped a cluster of its own.
    private static func alone(_ change: (inout Supersession.LocalState) -> Void = { _ in })
        -> Supersession.LocalState
    {
        var own = Supersession.LocalState(
            identity: identity, members: [row(1)], isSoleInitialMember: true, beganEmpty: true,
            incarnation: 0xB, leadsAsSoleVoter: true)
        change(&own)
        return own
    }

    private func evidence(_ hello: PeerHello, _ own: Supersession.LocalState) -> Supersession
        .Evidence?
    {
        Supersession(hello, to: own)?.evidence
    }

    @Test("a single-node cluster stops for a member of another incarnation, at any time")
    func otherIncarnation() {
        let states = [
            Self.alone(), Self.alone { $0.incarnation = 0 }, Self.alone { $0.beganEmpty = false },
            Self.alone { $0.members.append(Self.row(5, hasStarted: false)) },
        ]
        for own in states {
            #expect(evidence(Self.hello(), own) == .otherIncarnation)
            // The cluster has given this address a new id since.
            #expect(evidence(Self.hello(to: 7), own) == .otherIncarnation)
        }
    }

    @Test("a stray process stops no cluster that has, or had, a second member")
    func stray() {
        let states = [
            Self.alone { $0.members.append(Self.row(5)) }, Self.alone { $0.removed = [5] },
            // Restored, recovered or migrated: an operator has chosen this data.
            Self.alone { $0.isSoleInitialMember = false },
            // Its own incarnation can't be read.
            Self.alone {
                $0.beganEmpty = false
                $0.incarnation = 0
            },
        ]
        for own in states { #expect(evidence(Self.hello(), own) == nil) }
    }

    @Test("a restarted member judges a peer only once it has loaded its member table")
    func beforeMemberTable() throws {
        let rig = try ReplicaRig.started()
        for _ in 0..<3 { _ = rig.ask(.put(PutRequest(key: "k", value: "v"))) }
        let restarted = try ReplicaRig(disk: rig.disk.afterCrash(.everything))
        let status = SharedStatus()
        status.replica.incarnation = 0xB
        let directory = PeerDirectory(
            StoredIdentity(Self.identity, initialMembers: [Self.row(1)]),
            beginningWith: restarted.store, status: status)
        #expect(directory.detectSupersession(Self.hello(), by: Self.identity) == nil)
        directory.set([Self.row(1)], removed: [])
        #expect(directory.detectSupersession(Self.hello(), by: Self.identity) != nil)
    }

    @Test("a member without data, a joining one and a removed one are no evidence")
    func harmless() {
        #expect(evidence(Self.hello(incarnation: 0, last: 0), Self.alone()) == nil)
        let growing = Self.alone { $0.members.append(Self.row(2, hasStarted: false)) }
        #expect(evidence(Self.hello(incarnation: 0), growing) == nil)
        #expect(evidence(Self.hello(incarnation: 0xB), Self.alone { $0.removed = [2] }) == nil)
    }

    @Test("another cluster counts only if it dials this id, and this process began empty")
    func otherCluster() {
        #expect(evidence(Self.hello(cluster: 0xc2), Self.alone()) == .otherCluster(0xc2))
        #expect(evidence(Self.hello(cluster: 0xc2, to: 7), Self.alone()) == nil)
        #expect(evidence(Self.hello(cluster: 0xc2), Self.alone { $0.beganEmpty = false }) == nil)
    }

    @Test("a sole voter stops for a member of its own incarnation that it has never added")
    func forgotten() {
        let hello = Self.hello(incarnation: 0xB)
        #expect(evidence(hello, Self.alone { $0.isSoleInitialMember = false }) == .forgottenMember)
        #expect(evidence(hello, Self.alone { $0.leadsAsSoleVoter = false }) == nil)
    }

    @Test("a single-node cluster stops for a member with etcd's data under its cluster id")
    func etcdData() {
        var request = MigrationRequest()
        request.clusterID = 0xc1
        request.from = 2
        #expect(Supersession(request, to: Self.alone())?.evidence == .etcdData)
        #expect(Supersession(request, to: Self.alone { $0.isSoleInitialMember = false }) == nil)
        request.clusterID = 0xc2
        #expect(Supersession(request, to: Self.alone()) == nil)
    }

    @Test("a copy of a member is refused, and a member that moved is not")
    func copies() {
        let listed = "http://10.0.0.2:2380"
        let other = "http://10.0.0.9:2380"
        let cases: [(url: String, state: Int, open: String?, isPair: Bool, isRefused: Bool)] = [
            // State 0: reached by a peer; 1: not yet; 2: not yet, and its own table lacks the URL.
            (listed, 1, nil, false, false), (listed, 0, listed, false, false),
            (listed, 0, other, false, false), (listed, 1, listed, false, true),
            // Its own table lags, or this member's does, or it stands behind a proxy.
            (listed, 2, nil, false, false), (other, 1, nil, false, false),
            (other, 0, other, false, false),
            (other, 0, listed, false, true), (other, 2, nil, false, true),
            (other, 2, nil, true, false), (other, 2, listed, true, true),
        ]
        for item in cases {
            var hello = Self.hello(url: item.url)
            hello.history.hasNoInboundPeer = item.state > 0
            hello.history.isURLUnconfirmed = item.state > 1
            let check = CloneCheck(
                listedURLs: [listed], connectedFrom: item.open, isOnlyOtherVoter: item.isPair)
            #expect((check.refusal(of: hello) != nil) == item.isRefused, "\(item)")
        }
    }

    @Test("members of two migrations refuse each other before either has an incarnation")
    func migrations() {
        let status = SharedStatus()
        let directory = PeerDirectory(
            [Self.row(1), Self.row(2)], ownID: 1, isBootstrapping: false, status: status)
        status.handshake.migration = 5
        var hello = Self.hello()
        for (migration, isAdmitted) in [(0, true), (5, true), (6, false)] as [(UInt64, Bool)] {
            hello.history.migration = migration
            #expect((directory.admits(hello) == .accept) == isAdmitted)
        }
    }

    private static func entry(_ term: UInt64, _ index: UInt64) -> EntryID {
        EntryID(term: Term(term), index: LogIndex(index))
    }

    @Test("a log went backwards if it lacks a committed entry that it acknowledged")
    func regression() {
        var leader = LogRegression()
        let member = MemberID(2)
        _ = leader.note(Self.entry(3, 20), acknowledgedBy: member)
        func check(_ last: UInt64, _ committed: EntryID) -> EntryID? {
            leader.check(member, endsAt: LogIndex(last), committed: committed)?.through
        }
        #expect(check(20, Self.entry(3, 30)) == nil)
        // What was not committed, or is of another term, may have been truncated.
        #expect(check(15, Self.entry(3, 15)) == nil)
        #expect(check(15, Self.entry(5, 30)) == nil)
        #expect(check(15, Self.entry(3, 18)) == Self.entry(3, 18))
        #expect(check(15, Self.entry(3, 18)) == nil, "it is reported once")
        let isBack = [17, 18].map { leader.note(Self.entry(3, $0), acknowledgedBy: member) }
        #expect(isBack == [false, true] && leader.lost.isEmpty)
    }

    @Test("a member that lost entries helps no candidate that lacks them, itself included")
    func votes() {
        var member = LogRegression()
        let short = Self.entry(3, 15)
        let full = Self.entry(3, 18)
        let isNew = [0, 1].map { _ in member.learn(lostThrough: full, ownLast: short) }
        #expect(isNew == [true, false])
        #expect(!member.allows(.voteRequest(last: Self.entry(2, 40)), ownLast: short))
        #expect(!member.allows(.preVoteRequest(last: short), ownLast: short))
        #expect(member.allows(.voteRequest(last: full), ownLast: short))
        #expect(!member.allows(.voteAnswer(granted: true), ownLast: short))
        #expect(member.allows(.voteAnswer(granted: true), ownLast: full))
    }

    private static func log(through last: UInt64, newTermFrom: UInt64 = .max) -> EtcdLogOutline {
        var outline = EtcdLogOutline()
        for index in 1...last {
            outline.append(index: index, term: index < newTermFrom ? 2 : 3, checksum: UInt32(index))
        }
        outline.committed = last
        return outline
    }

    private static func vote(_ id: UInt64, _ state: MigrationState) -> MigrationVote {
        MigrationVote(
            identity: Identity(clusterID: 0xc1, memberID: id), voters: [1, 2, 3], state: state,
            seed: 1, now: Tick(milliseconds: 0))
    }

    /// Whether a member with etcd's log joins the cluster of one that has migrated, whichever side probes.
    private func joins(_ log: EtcdLogOutline, _ migrated: MigrationState) throws -> [Bool] {
        let now = Tick(milliseconds: 0)
        var old = Self.vote(1, try #require(MigrationState(text: migrated.text)))
        var asking = Self.vote(2, MigrationState(log))
        var responder = asking
        let asked = asking.nextRequest(at: now)
        let said = old.nextRequest(at: now)
        let request = try #require(asked)
        asking.receive(old.respond(to: request, at: now), to: request, at: now)
        _ = responder.respond(to: try #require(said), at: now)
        return [asking.isComplete, responder.isComplete]
    }

    @Test("a restored database is related only to the same restore")
    func restoredDatabase() {
        var restored = Self.log(through: 3)
        restored.restoredRevision = 4
        var other = restored
        #expect(restored.relation(to: other) == .common)
        other.restoredRevision = 5
        for log in [other, Self.log(through: 3), Self.log(through: 20)] {
            #expect(restored.relation(to: log) == .diverged(at: 3))
            #expect(log.relation(to: restored) == .diverged(at: 3))
            #expect(!restored.isContinued(by: log))
        }
    }

    @Test("a short log is distinguished from a long one of another cluster with the same terms")
    func shortAndLongLogs() {
        var short = EtcdLogOutline()
        for index in UInt64(1)...100 { short.append(index: index, term: 2, checksum: 0) }
        short.committed = 100
        let long = Self.log(through: 20_000)
        #expect(short.relation(to: long) == .diverged(at: 64))
        #expect(Self.log(through: 100).relation(to: long) == .common)
    }

    @Test("no member joins a migration that lacks entries which etcd has committed")
    func outdatedPages() throws {
        // This member lagged, and the pages were made of a longer log.
        var state = MigrationState(Self.log(through: 10))
        state.finalDigest = String(repeating: "a", count: 64)
        state.source = MigrationSource(term: 2, index: 20)
        #expect(try joins(Self.log(through: 20), state) == [true, true])
        #expect(try joins(Self.log(through: 21), state) == [false, false])
        #expect(try joins(Self.log(through: 19, newTermFrom: 18), state) == [false, false])
        // An earlier release has not recorded the source, so only the member's own log is known to be in the pages.
        state.source = nil
        #expect(try joins(Self.log(through: 10), state) == [true, true])
        #expect(try joins(Self.log(through: 11), state) == [false, false])
    }

    @Test("no cluster is bootstrapped beside a member that waits with etcd's data")
    func migrating() throws {
        let waiting = MigratingMember(
            identity: Self.identity,
            members: [Self.row(1), Self.row(2), Self.row(3, hasStarted: false)])
        let response = try BootstrapResponse(decoding: waiting.response.encoded())
        #expect(response.isMigrating)
        let responses = [2, 3].map { (id: UInt64) in
            BootstrapVerdict(response, to: Identity(clusterID: 0xc1, memberID: id))
        }
        #expect(responses == [.alreadyParticipated, .running])
        let participant = try ParticipantResponse(decoding: waiting.participantResponse.encoded())
        guard case .noQuorum = BootstrapStep([(address: "m1", response: participant)], token: "")
        else {
            Issue.record("martlet found would claim success")
            return
        }
    }

    @Test("a contested member lets clients in only with a quorum")
    func contested() {
        var gate = ClientGate()
        for reason in [.known, .published, .contested] as [ClientGate.Condition] {
            gate.record(reason)
        }
        _ = gate.check(now: Tick(milliseconds: 0))
        guard case .wait = gate.check(now: Tick(milliseconds: 60_000)) else {
            Issue.record("it serves without a quorum")
            return
        }
        gate.record(.readable)
        guard case .open = gate.check(now: Tick(milliseconds: 60_001)) else {
            Issue.record("it does not serve with a quorum")
            return
        }
    }
}
