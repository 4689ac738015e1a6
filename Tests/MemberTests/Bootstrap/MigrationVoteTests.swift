// MigrationVoteTests.swift: migrating members elect one of them and lose no acknowledged write.
// Belongs here: the decision under loss, crashes and late members. Never here: files and processes.

import Raft
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite("Migration: the vote on which member's data is used")
struct MigrationVoteTests {
    @Test("a single member continues with its own data at once")
    func single() throws {
        var vote = MigrationVote.sample(id: 1, voters: [1], last: 9)
        #expect(vote.pendingAction == .build)
        vote.didBuild(.sample(1), at: Tick(milliseconds: 5))
        #expect(vote.state.finalDigest == MigrationImage.sample(1).digest)
    }

    @Test("a member votes once a ballot, and never for one whose log ends before its own")
    func rules() throws {
        let now = Tick(milliseconds: 0)
        var voter = MigrationVote.sample(id: 1, voters: [1, 2, 3], last: 20)
        var request = MigrationRequest.sample(from: 2, .vote, ballot: 1, last: 20)
        #expect(voter.respond(to: request, at: now).isGranted)
        request.from = 3
        #expect(voter.respond(to: request, at: now).rejection == .promised)
        var late = MigrationRequest.sample(from: 3, .vote, ballot: 2, last: 19)
        #expect(voter.respond(to: late, at: now).rejection == .ahead)
        #expect(voter.state.ballot == 1)
        late = .sample(from: 3, .vote, ballot: 2, last: 21)
        #expect(voter.respond(to: late, at: now).isGranted)
        #expect(voter.state.ballot == 2)
        #expect(voter.state.vote == 3)
    }

    @Test("migrated pages outrank any log")
    func held() throws {
        let now = Tick(milliseconds: 0)
        var holder = MigrationVote.sample(id: 1, voters: [1, 2, 3], last: 20)
        let hold = MigrationRequest.sample(from: 2, .hold, ballot: 4, last: 20, image: .sample(2))
        #expect(!holder.respond(to: hold, at: now).isGranted)
        #expect(holder.pendingAction == .fetch(.sample(2), from: 2))
        holder.didFetch(.sample(2))
        #expect(holder.respond(to: hold, at: now).isGranted)
        let longer = MigrationRequest.sample(from: 3, .vote, ballot: 9, last: 30)
        #expect(holder.respond(to: longer, at: now).rejection == .ahead)
    }

    // Without this, a minority with a removed member bootstraps a second cluster, where its log is two changes behind.
    @Test("a member with migrated pages requests votes from the members recorded with them")
    func voters() throws {
        var now = Tick(milliseconds: 0)
        var member = MigrationVote.sample(id: 3, voters: [1, 2, 3, 4, 5], last: 20)
        var hold = MigrationRequest.sample(from: 4, .hold, ballot: 1, last: 21, image: .sample(4))
        hold.voters = ([1, 2, 3, 4] as [UInt64]).map(\.idText)
        _ = member.respond(to: hold, at: now)
        member.didFetch(.sample(4))
        // The one that it followed falls silent, and it campaigns itself.
        now = Tick(milliseconds: 10_000)
        let text = member.state.text
        #expect(MigrationState(text: text) == member.state)
        let asked = member.nextRequest(at: now)
        let request = try #require(asked)
        for (other, isEnough) in [(2, false), (5, false), (1, true)] as [(UInt64, Bool)] {
            let response = MigrationResponse.with {
                $0.clusterID = 7
                $0.from = other
                $0.isGranted = true
            }
            member.receive(response, to: request, at: now)
            #expect((member.state.vote == 3) == isEnough)
        }
    }

    @Test("a pre-vote promises nothing")
    func canvass() throws {
        var voter = MigrationVote.sample(id: 1, voters: [1, 2, 3], last: 20)
        let before = voter.state
        let request = MigrationRequest.sample(from: 2, .preVote, ballot: 7, last: 20)
        #expect(voter.respond(to: request, at: Tick(milliseconds: 0)).isGranted)
        #expect(voter.state == before)
    }

    @Test("members with different histories are detected, and wait")
    func foreign() throws {
        let now = Tick(milliseconds: 0)
        var member = MigrationVote.sample(id: 1, voters: [1, 2, 3], last: 20)
        var request = MigrationRequest.sample(from: 2, .vote, ballot: 1, last: 40, first: 30)
        #expect(member.respond(to: request, at: now).rejection == .disjoint)
        request = .sample(from: 2, .vote, ballot: 1, last: 40, term: 5)
        #expect(member.respond(to: request, at: now).rejection == .diverged)
        // Another cluster that got just as far: only what the entries hold differs.
        request = .sample(from: 2, .vote, ballot: 1, last: 40, content: 99)
        #expect(member.respond(to: request, at: now).rejection == .diverged)
        request = .sample(from: 2, .vote, ballot: 1, last: 40)
        request.clusterID = 8
        #expect(member.respond(to: request, at: now).rejection == .otherCluster)
        #expect(member.state.vote == 0)
    }

    @Test("a member added later is recognized by its committed entries and its content")
    func added() throws {
        let member = MigrationVote.sample(id: 1, voters: [1, 2, 3], last: 20)
        func isContinued(_ request: MigrationRequest) -> Bool {
            member.isContinued(by: request)
        }
        let request = MigrationRequest.sample(from: 4, .preVote, ballot: 1, last: 40)
        #expect(isContinued(request))
        #expect(isContinued(.sample(from: 4, .preVote, ballot: 1, last: 20)))
        #expect(!isContinued(.sample(from: 4, .preVote, ballot: 1, last: 19)))
        #expect(!isContinued(.sample(from: 4, .preVote, ballot: 1, last: 40, first: 21)))
        #expect(!isContinued(.sample(from: 4, .preVote, ballot: 1, last: 40, term: 3)))
        #expect(!isContinued(.sample(from: 4, .preVote, ballot: 1, last: 40, content: 99)))
        // Terms alone show nothing.
        var guess = request
        guess.outline = EtcdLogOutline()
        for index in 1...40 as ClosedRange<UInt64> {
            guess.outline.append(index: index, term: 2, checksum: nil)
        }
        #expect(!isContinued(guess))
        var other = request
        other.clusterID = 8
        #expect(!isContinued(other))
        other = request
        other.from = 1
        #expect(!isContinued(other))
    }

    @Test("a persisted promise round-trips")
    func text() throws {
        var state = MigrationState(.sample(last: 3000))
        #expect(MigrationState(text: state.text) == state)
        state.ballot = 7
        state.vote = MemberID(.max)
        state.image = .sample(3)
        state.imageBallot = 6
        state.finalDigest = MigrationImage.sample(3).digest
        #expect(MigrationState(text: state.text) == state)
        #expect(MigrationState(text: "martlet takeover 2\n") == nil)
        #expect(MigrationState(text: state.text + "something else\n") == nil)
        #expect(MigrationState(text: "") == nil)
    }

    @Test(
        "despite loss, delay and restarts one member's pages win, with every committed entry",
        arguments: 0..<200)
    func random(seed: Int) throws {
        var town = MigrationCluster(seed: UInt64(seed))
        try town.run()
    }
}
