// LateRenewalTests.swift: a keep-alive that is answered late promises its time from the answer on.
// Belongs here: when that is held against a server, and when nobody can know. Never here: other lies about leases
// (CheckerWatchMutationTests.swift).
// Why: if a leader renews a lease when the request comes, and holds the answer until a slow disk is done, a client is
// told "TTL 3" after others have seen the lease's keys gone.

import Testing

@testable import Simulation

@Suite("checkers: late answers to keep-alives")
struct LateRenewalTests {
    /// The place, and so the number, of the keep-alive of lease 5 in the story: two seconds, asked for at 1,000,000.
    ///
    /// The lease's keys are seen gone at 3,400,000.
    private static let renewal = 18

    /// The story with another time of that answer; `from` is since when the leader can have given it.
    private func story(respondedAt time: UInt64, from: UInt64?) -> CheckerStory {
        var story = CheckerStory()
        story.history.operations[Self.renewal].outcome = .answered(
            at: time, Response(revision: 9, .leaseKeepAlive(ttl: 2)))
        story.terms.earliestResponseTimes[Self.renewal] = from
        return story
    }

    /// Lease 6 is kept alive from 3,990,000 on, and revoked from 4,000,000 to 4,000,010.
    private func revokedStory(respondedAt time: UInt64, from: UInt64?) -> CheckerStory {
        var story = CheckerStory()
        let number = story.history.operations.count
        story.add(
            3_990_000, .leaseKeepAlive(id: 6),
            .answered(at: time, Response(revision: 11, .leaseKeepAlive(ttl: 100))))
        story.terms.earliestResponseTimes[number] = from
        return story
    }

    @Test("checkers: a lease ends too early after the answer, though not after the request")
    func endsEarly() {
        let found = story(respondedAt: 2_000_000, from: 1_990_000).check()
        #expect(found.contains { $0.rule == .leaseEarly }, "\(found)")
    }

    @Test("checkers: a lease is kept alive whose keys others have seen gone")
    func answeredAfterEnd() {
        let found = story(respondedAt: 3_450_000, from: 3_440_000).check()
        #expect(found.contains { $0.rule == .leaseDead }, "\(found)")
        #expect(found.contains { $0.rule == .leaseEarly }, "\(found)")
    }

    @Test("checkers: a lease is kept alive that was revoked when the leader answered")
    func answeredAfterRevoke() {
        let found = revokedStory(respondedAt: 4_200_000, from: 4_190_000).check()
        #expect(found.map(\.rule) == [.leaseDead], "\(found)")
    }

    @Test("checkers: an answer that may have waited on its way counts from the request")
    func answeredNobodyKnowsWhen() {
        for time in [UInt64(2_000_000), 3_450_000] {
            let found = story(respondedAt: time, from: nil).check()
            #expect(found.isEmpty, "\(found)")
        }
        let found = revokedStory(respondedAt: 4_200_000, from: nil).check()
        #expect(found.isEmpty, "\(found)")
    }

    @Test("checkers: a lease may end as soon as its time has passed since the answer")
    func endsInTime() {
        let found = story(respondedAt: 1_410_000, from: 1_400_000).check()
        #expect(found.isEmpty, "\(found)")
    }

    @Test("checkers: a lease may end earlier after the answer by as much as clocks drift")
    func drift() {
        var story = story(respondedAt: 1_425_000, from: 1_415_000)
        #expect(story.check().contains { $0.rule == .leaseEarly })
        story.terms.driftPerMillion = 10_000
        #expect(story.check().isEmpty, "\(story.check())")
    }

    @Test("checkers: a lease may be revoked whenever it was kept alive")
    func revoked() {
        let found = revokedStory(respondedAt: 3_995_000, from: 3_991_000).check()
        #expect(found.isEmpty, "\(found)")
    }

    @Test("checkers: the simulator knows when leaders answered keep-alives")
    func noted() throws {
        // A sole member leads whenever it runs.
        let scenario = try ScenarioFiles.short("single")
        let isNoted = (UInt64(1)...5).contains { seed in
            let world = SimulationRun.world(scenario, seed: seed)
            #expect(world.failure == nil, "seed \(seed): \(world.failure?.text ?? "")")
            return !world.clients.earliestResponseTimes.isEmpty
        }
        #expect(isNoted)
    }
}
