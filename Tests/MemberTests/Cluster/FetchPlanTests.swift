// FetchPlanTests.swift: when a member fetches pages from others, and what it relies on then.
// Belongs here: the rule alone. Never here: transfers (SnapshotExchangeTests.swift).

import Storage
import Testing

@testable import Etcd
@testable import Member

@Suite struct FetchPlanTests {
    private static func tick(_ milliseconds: UInt64) -> Tick { Tick(milliseconds: milliseconds) }

    @Test("snapshot: one at a time, a pause after each that failed, a long one after a full disk")
    func pauses() {
        var plan = FetchPlan()
        #expect(plan.begin(now: Self.tick(0)) && !plan.begin(now: Self.tick(9_999)))
        plan.ended(nil, now: Self.tick(10_000))
        #expect(!plan.isFetching && !plan.begin(now: Self.tick(10_499)))
        #expect(plan.begin(now: Self.tick(10_500)) && plan.isFetching)
        plan.ended(.disk(.full(path: "incoming")), now: Self.tick(20_000))
        #expect(!plan.begin(now: Self.tick(49_999)) && plan.begin(now: Self.tick(50_000)))
    }

    @Test("snapshot: after a corruption error no local page is trusted")
    func doubts() {
        var plan = FetchPlan()
        #expect(plan.untrustedPages(nil) == nil && plan.untrustedPages(.pages([3])) == .pages([3]))
        plan.ended(.corrupt(file: "db", offset: 0, reason: "test"), now: Self.tick(0))
        #expect(
            plan.untrustedPages(nil) == .everything
                && plan.untrustedPages(.pages([3])) == .everything)
    }
}
