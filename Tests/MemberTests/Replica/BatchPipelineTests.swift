// BatchPipelineTests.swift: responses come out with the commit of their batch, and not before.
// Belongs here: the rule alone. Never here: batches of a replica (ReplicaBatchTests.swift).
// Source: Architecture.md, "Invariants", 3.

import Raft
import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct BatchPipelineTests {
    private static func batch(_ index: LogIndex, term: Term = 1, responses: Int = 1)
        -> ProposedBatch
    {
        ProposedBatch(
            index: index, term: term, byteCount: 10,
            responses: (0..<responses).map { _ in response(index.rawValue) }, events: [],
            header: StateHeader(revision: 1, compactedRevision: -1), changesMembers: false)
    }

    /// Identified by the number of its requester.
    private static func response(_ number: UInt64) -> ProposedBatch.Response {
        ProposedBatch.Response(to: .joiner(number), .message([]))
    }

    private static func askers(_ responses: [ProposedBatch.Response]) -> [RequestOrigin] {
        responses.map(\.origin)
    }

    @Test("responses: they are released when their batch commits, the oldest first")
    func order() {
        var batches = BatchPipeline()
        for index in [3, 4, 6] as [LogIndex] { batches.add(Self.batch(index)) }
        #expect(batches.takeCommitted(through: 2)?.index == nil)
        #expect(batches.takeCommitted(through: 5)?.index == 3)
        #expect(batches.takeCommitted(through: 5)?.index == 4)
        #expect(batches.takeCommitted(through: 5)?.index == nil)
        #expect(batches.indexes == 6...6 && batches.byteCount == 10)
    }

    @Test("responses: one that depends on an entry is released by the first batch to reach it")
    func held() {
        var batches = BatchPipeline()
        batches.add(Self.batch(3))
        batches.add(Self.batch(5))
        let areHeld = [4, 6].map { batches.hold([Self.response(100)], until: $0) }
        #expect(areHeld == [true, false])
        #expect(batches.responseCounts == [1, 2])
        let first = batches.takeCommitted(through: 5)
        #expect(Self.askers(first?.responses ?? []) == [.joiner(3)])
        let second = batches.takeCommitted(through: 5)
        #expect(Self.askers(second?.responses ?? []) == [.joiner(5), .joiner(100)])
    }

    @Test("window: two batches start at once; with other voters, one more starts every 20 ms")
    func window() {
        var batches = BatchPipeline()
        let begun = Tick(milliseconds: 100)
        batches.begin(now: begun)
        for index in 1...2 as ClosedRange<UInt64> {
            #expect(batches.canStartBatch(isSoleVoter: true, now: begun))
            #expect(batches.canStartBatch(isSoleVoter: false, now: begun))
            batches.add(Self.batch(LogIndex(index)))
        }
        let later = Tick(milliseconds: 120)
        #expect(!batches.canStartBatch(isSoleVoter: true, now: later))
        #expect(!batches.canStartBatch(isSoleVoter: false, now: Tick(milliseconds: 119)))
        #expect(
            batches.canStartBatch(isSoleVoter: false, now: later)
                && batches.nextExtraBatchAt == later)
        for index in 3...16 as ClosedRange<UInt64> { batches.add(Self.batch(LogIndex(index))) }
        #expect(
            !batches.canStartBatch(isSoleVoter: false, now: later)
                && batches.nextExtraBatchAt == nil)
    }

    @Test("a batch runs again once for each corrupt page, until a batch succeeds")
    func repeats() {
        var pipeline = BatchPipeline()
        let areAllowed = [7, 8, 7].map { pipeline.allowRepeat(for: $0) }
        pipeline.resetRepeatedPages()
        let isAllowedAgain = pipeline.allowRepeat(for: 7)
        #expect(areAllowed == [true, true, false] && isAllowedAgain)
    }

    @Test("orphans: they are resolved by an entry at their index, or by any entry of a later term")
    func orphans() {
        var batches = BatchPipeline()
        for index in 3...5 as ClosedRange<UInt64> { batches.add(Self.batch(LogIndex(index))) }
        batches.orphanAll()
        #expect(batches.isEmpty && batches.takeCommitted(through: 9)?.index == nil)
        // A later leadership of the same member has used an index again
        batches.add(Self.batch(5, term: 3))
        batches.orphanAll()
        func decided(term: Term, index: LogIndex) -> [LogIndex] {
            batches.takeOrphans(decidedBy: EntryID(term: term, index: index)).map(\.index)
        }
        #expect(decided(term: 1, index: 2).isEmpty)
        #expect(decided(term: 1, index: 3) == [3])
        #expect(decided(term: 3, index: 4) == [4, 5])
        #expect(Self.askers(batches.takeResponses()) == [.joiner(5)])
        #expect(batches.takeResponses().isEmpty)
    }
}
