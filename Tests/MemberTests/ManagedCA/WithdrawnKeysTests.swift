// WithdrawnKeysTests.swift: which withdrawn keys are refused, and how long the record keeps them.
// Belongs here: single rules, and the limits. Never here: orders of events (CAModelTests.swift).

import Testing

@testable import Etcd
@testable import Member

@Suite struct WithdrawnKeysTests {
    private var record = CARecord.with {
        $0.authorities = [.with { $0.pin = "ca" }]
        $0.listing = .confirmed
    }

    private mutating func send(
        _ action: CARequest.Action, _ name: String, key: String = "", now: Int64 = 0
    )
        throws(CARefusal)
    {
        var changed = record
        let request = CARequest.with {
            $0.action = action
            $0.name = name
            $0.now = now
            $0.seconds = 1000
            $0.client.name = name
            $0.client.pin = key
            $0.client.issuer = "ca"
            $0.client.expires = now + 100
        }
        try changed.apply(request, members: [])
        record = changed
    }

    @Test mutating func aSupersededKeyIsRefusedOnlyWhereItWouldBeAUser() throws {
        try send(.issue, "shop", key: "0123456789")
        try send(.withdraw, "shop")
        #expect(record.refusedKeys(hasUsers: true).isEmpty)
        #expect(throws: CARefusal.self) { try record.checkHasNoUser("shop", now: 99) }
        try record.checkHasNoUser("shop", now: 100)
        try send(.issue, "shop", key: "second")
        try send(.withdraw, "shop")
        #expect(record.refusedKeys(hasUsers: true) == ["0123456789"])
        #expect(record.refusedKeys(hasUsers: false).isEmpty)
        try send(.lockOut, "01234567")
        #expect(record.refusedKeys(hasUsers: false) == ["0123456789"])
    }

    @Test mutating func aFullListDropsOnlyExpiredKeysAndStillLocksOut() throws {
        for number in 0..<CARecord.withdrawnMax {
            try send(.issue, "c\(number)", key: "k\(number)")
            try send(.lockOut, "c\(number)")
        }
        try send(.issue, "last", key: "last")
        #expect(throws: CARefusal.self) { try send(.withdraw, "last") }
        try send(.lockOut, "last")
        #expect(record.refusedKeys(hasUsers: false).count == CARecord.withdrawnMax + 1)
        let copy = record
        try send(.issue, "later", key: "later", now: 100)
        try send(.withdraw, "later", now: 100)
        record.keep(from: copy, now: 100)
        #expect(record.withdrawn.count == CARecord.withdrawnMax)
        #expect(record.withdrawn.last?.name == "later")
    }

    @Test mutating func aSuccessorThatTheHostDidNotMakeIsNoticed() throws {
        record.keyRound = 1
        record.hosts = [.with { $0.pin = "copied" }]
        let forged = record.report(
            of: "n1", withKey: "copied", next: NextKey(pin: "forged", round: 1), administrators: [])
        record.hosts = record.hosts(after: forged)
        #expect(record.step(withKey: "copied", next: NextKey(pin: "own", round: 1)) == .stranger)
        #expect(record.step(withKey: "copied", next: nil) == .stranger)
    }
}
