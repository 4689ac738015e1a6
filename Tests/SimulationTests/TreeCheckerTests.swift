// TreeCheckerTests.swift: a history of API v2 that is right, and what one change makes of it.
// Belongs here: small histories made by hand. Never here: whole worlds (SeedTests.swift).

import Testing

@testable import Simulation

@Suite("tree checker")
struct TreeCheckerTests {
    private static func node(_ key: String, _ value: String?, _ created: Int, _ modified: Int)
        -> String
    {
        let content = value.map { #","value":"\#($0)""# } ?? ""
        return
            #"{"key":"\#(key)"\#(content),"modifiedIndex":\#(modified),"createdIndex":\#(created)}"#
    }

    private static func event(
        _ action: String, _ node: String, previous: String? = nil
    ) -> [UInt8] {
        let former = previous.map { #","prevNode":\#($0)"# } ?? ""
        return Array(#"{"action":"\#(action)","node":\#(node)\#(former)}"#.utf8)
    }

    private static func call(
        _ request: TreeHistory.Request, at time: UInt64, _ outcome: TreeHistory.Outcome
    ) -> TreeHistory.Call {
        TreeHistory.Call(
            client: 1, path: "/d/a", request: request, invoked: time, ended: time + 5,
            outcome: outcome)
    }

    /// A key that lives for a second is stored, read, waited for, and ends.
    private static let right: TreeHistory = {
        var history = TreeHistory()
        let stored = event("set", node("/d/a", "1", 4, 4))
        let ended = event("expire", node("/d/a", nil, 4, 5), previous: node("/d/a", "1", 4, 4))
        history.events = [
            TreeHistory.Event(index: 4, body: stored, seen: 15),
            TreeHistory.Event(index: 5, body: ended, seen: 1_000_100),
        ]
        history.calls = [
            call(.set(value: "1", timeToLive: 1), at: 10, .responded(index: 4, body: stored)),
            call(
                .read(isLocal: false), at: 20,
                .responded(index: 4, body: event("get", node("/d/a", "1", 4, 4)))),
            call(.create(value: "2"), at: 30, .refused(index: 4, code: 105)),
            call(.delete, at: 40, .unknown),
            call(.update(value: "3"), at: 1_000_200, .refused(index: 5, code: 100)),
        ]
        history.waits = [
            TreeHistory.Wait(client: 2, path: "/d", isRecursive: true, from: 5, body: ended)
        ]
        return history
    }()

    private func isBroken(_ change: (inout TreeHistory) -> Void) -> Bool {
        var history = Self.right
        change(&history)
        return !TreeChecker.check(history).isEmpty
    }

    @Test("tree checker: nothing is said against a history that is right")
    func right() {
        #expect(TreeChecker.check(Self.right) == [])
    }

    @Test("tree checker: each broken promise is found")
    func wrong() {
        #expect(isBroken { $0.events[1].seen = 900_000 }, "a key ends early")
        #expect(isBroken { $0.waits[0].from = 4 }, "a wait misses the first change")
        #expect(isBroken { $0.calls[2].outcome = .refused(index: 5, code: 105) }, "a refusal")
        #expect(isBroken { $0.calls[0].outcome = .undelivered }, "nobody asked for a change")
        #expect(
            isBroken {
                $0.calls[0].invoked = 30; $0.calls[0].ended = 35
            }, "a read of the future")
        #expect(isBroken { $0.events.removeLast() }, "a refusal behind all changes")
        #expect(isBroken { $0.events[0].body = $0.events[1].body }, "an answer that did not happen")
        #expect(
            isBroken {
                $0.calls[1].outcome = .responded(
                    index: 4, body: Self.event("get", Self.node("/d/a", "9", 4, 4)))
            }, "a read of another value")
    }

    @Test("tree checker: what a call of unknown outcome did is no surprise")
    func unknown() {
        #expect(!isBroken { $0.calls[0].outcome = .unknown })
    }
}
