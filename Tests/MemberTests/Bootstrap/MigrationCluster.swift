// MigrationCluster.swift: members that migrate from etcd, under message loss, delays and crashes.
// Belongs here: random faults and the invariants. Never here: the decision (MigrationVote.swift).

import Raft
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

/// A few members, from what etcd left to a bootstrapped cluster.
struct MigrationCluster {
    private struct Member {
        let id: UInt64
        let outline: EtcdLogOutline
        /// What its disk has.
        var saved: MigrationState
        /// The process; nil while it is down.
        var vote: MigrationVote?
        /// When the work that `duty` asks for is done.
        var workEnds: UInt64?
    }

    private struct Letter {
        let due: UInt64
        let from: Int
        let to: Int
        let request: MigrationRequest
        /// Nil for a request.
        var response: MigrationResponse?
    }

    private var generator: SeededGenerator
    private var members: [Member] = []
    private var letters: [Letter] = []
    private var now: UInt64 = 0
    private let committed: UInt64
    /// How far the log that pages were made of went.
    private var made: [String: UInt64] = [:]
    private let lossPercent: UInt64

    init(seed: UInt64) {
        generator = SeededGenerator(seed: seed)
        let count = Int(1 + generator.next(below: 5))
        committed = 20 + generator.next(below: 20)
        lossPercent = generator.next(below: 40)
        let majority = count / 2 + 1
        for place in 0..<count {
            // A majority has all that was committed; the others may be behind, and anybody may have more.
            let isComplete = place < majority
            let last =
                isComplete
                ? committed + generator.next(below: 4) : 1 + generator.next(below: committed + 3)
            var outline = EtcdLogOutline()
            for index in 1...last {
                // Behind what was committed a deposed leader's entries may differ.
                let term = index <= committed ? 2 : 3 + UInt64(place % 2)
                outline.append(index: index, term: term, checksum: UInt32(index * term))
            }
            outline.committed = min(last, committed)
            members.append(
                Member(id: UInt64(10 + place), outline: outline, saved: MigrationState(outline)))
        }
        members.shuffle(using: &generator)
    }

    private var voters: [UInt64] { members.map(\.id) }

    mutating func run() throws {
        // Faults come first; then all members stay up, and no message is lost.
        while now < 60_000, !isDone { try step(isCalm: now > 20_000) }
        #expect(isDone, "nothing was bootstrapped in 60 s")
        let bootstrapped = Set(members.compactMap { $0.vote?.state.finalDigest })
        #expect(bootstrapped.count == 1)
        let digest = try #require(bootstrapped.first)
        #expect(try #require(made[digest]) >= committed, "entries that were agreed are gone")
        let holders = members.count { $0.saved.image?.digest == digest }
        #expect(holders > members.count / 2, "only \(holders) hold the pages")
    }

    private var isDone: Bool { members.allSatisfy { $0.vote?.isComplete == true } }

    private mutating func step(isCalm: Bool) throws {
        now += 1 + generator.next(below: 20)
        deliver()
        for place in members.indices {
            if members[place].vote == nil {
                if isCalm || chance(3) { start(place) }
                continue
            }
            if !isCalm, chance(1) {
                members[place].vote = nil
                members[place].workEnds = nil
                continue
            }
            work(place)
            guard chance(50) else { continue }
            ask(from: place, isCalm: isCalm)
        }
    }

    private mutating func chance(_ percent: UInt64) -> Bool { generator.next(below: 100) < percent }

    private mutating func start(_ place: Int) {
        let member = members[place]
        members[place].vote = MigrationVote(
            identity: Identity(clusterID: 7, memberID: member.id),
            voters: voters.map { MemberID($0) },
            state: member.saved, seed: generator.next(), now: Tick(milliseconds: now))
    }

    /// Changes a member's vote, and saves what it promises by that.
    private mutating func change<Result>(
        _ place: Int, _ body: (inout MigrationVote) -> Result
    ) -> Result? {
        guard var vote = members[place].vote else { return nil }
        let result = body(&vote)
        members[place].vote = vote
        members[place].saved = vote.state
        return result
    }

    private mutating func work(_ place: Int) {
        guard let duty = members[place].vote?.pendingAction else {
            return members[place].workEnds = nil
        }
        guard let end = members[place].workEnds else {
            return members[place].workEnds = now + generator.next(below: 3000)
        }
        guard end <= now else { return }
        members[place].workEnds = nil
        let member = members[place]
        let moment = Tick(milliseconds: now)
        switch duty {
        case .build:
            let image = MigrationImage.sample(member.id, ballot: member.saved.ballot)
            made[image.digest] = member.outline.last
            _ = change(place) { $0.didBuild(image, at: moment) }
        case .fetch(let image, from: let source):
            // Only a running member that has them can be asked.
            guard let other = members.first(where: { $0.id == source.rawValue }), other.vote != nil,
                other.saved.image == image
            else { return }
            _ = change(place) { $0.didFetch(image) }
        }
    }

    private mutating func ask(from place: Int, isCalm: Bool) {
        let moment = Tick(milliseconds: now)
        guard let request = change(place, { $0.nextRequest(at: moment) }) ?? nil else { return }
        for other in members.indices where other != place {
            send(Letter(due: 0, from: place, to: other, request: request), isCalm: isCalm)
        }
    }

    private mutating func send(_ letter: Letter, isCalm: Bool) {
        guard isCalm || !chance(lossPercent) else { return }
        let delay = generator.next(below: isCalm ? 20 : 400)
        letters.append(
            Letter(
                due: now + delay, from: letter.from, to: letter.to, request: letter.request,
                response: letter.response))
    }

    private mutating func deliver() {
        let due = letters.filter { $0.due <= now }
        letters.removeAll { $0.due <= now }
        let moment = Tick(milliseconds: now)
        for var letter in due {
            if let response = letter.response {
                _ = change(letter.from) { $0.receive(response, to: letter.request, at: moment) }
            } else if let response = change(
                letter.to, { $0.respond(to: letter.request, at: moment) })
            {
                letter.response = response
                send(letter, isCalm: now > 20_000)
            }
        }
    }
}
