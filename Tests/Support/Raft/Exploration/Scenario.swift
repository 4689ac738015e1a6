// Scenario.swift: the scripted states from which the search starts.
// Belongs here: scripts and bounds. Never here: the meaning of their commands (Trace.swift), planted bugs.
// Pre-vote and check-quorum only hold elections back. Without them, a rival is elected after half as many events.

/// How often each fault may happen, on any members and at any time.
struct Bounds: Hashable {
    var timeouts: UInt8 = 0
    var crashes: UInt8 = 0
    var duplicates: UInt8 = 0

    static func + (left: Bounds, right: Bounds) -> Bounds {
        Bounds(
            timeouts: left.timeouts + right.timeouts, crashes: left.crashes + right.crashes,
            duplicates: left.duplicates + right.duplicates)
    }
}

struct Scenario {
    var name: String
    /// Commands of `Trace`, separated by semicolons or newlines.
    var script: String
    /// Up to eight commands for one member, each of which may run once, at any time.
    var requests: [String] = []
    var bounds: Bounds
    /// What some state must show, so that the bounds are known to reach the subject of the scenario.
    var goal: @Sendable (SafetyChecker) -> Bool

    var commands: [String] {
        script.split { $0 == ";" || $0 == "\n" }.map { String($0.drop { $0 == " " }) }
    }

    private static let eager = "cluster 1 2 3 timeout=2 prevote=off checkquorum=off"

    static let all = [
        Scenario(
            name: "election", script: "\(eager); campaign 1",
            bounds: Bounds(timeouts: 1, crashes: 1), goal: { $0.leaderCount == 2 }),
        // Both followers suspect a leader that is alive and has an entry in flight.
        Scenario(
            name: "fast failover",
            script: """
                cluster 1 2 3 timeout=4 suspicion=3; campaign 1; settle
                tick 2 2; tick 3 2; drop; timeout 2; timeout 3; drop 2 1; drop 3 1; propose 1 a
                """,
            bounds: Bounds(timeouts: 1), goal: { $0.leaderCount == 2 }),
        // As in figure 8 of the Raft paper: 1 leads term 3 with an entry of term 1, and 3 has two of term 2.
        Scenario(
            name: "divergent logs",
            script: """
                \(eager) append=1; campaign 1; settle; propose 1 a; save 1; drop
                campaign 3; save 3; deliver; save 1; save 2; deliver; propose 3 b; save 3; drop
                campaign 1; save 1; deliver; save 2; save 3; deliver; save 1
                """,
            bounds: Bounds(timeouts: 1, crashes: 1), goal: { $0.agreedCount == 3 }),
        Scenario(
            name: "membership change", script: "\(eager); campaign 1; settle",
            requests: ["change 1 voters=1,2", "change 1 voters=1", "propose 1 a"],
            bounds: Bounds(timeouts: 1), goal: { $0.membership.changeCount == 2 }),
        Scenario(
            name: "swap of a spare", script: "\(eager) learners=4; campaign 1; settle",
            requests: ["change 1 voters=1,2,4 learners=3", "leave 1"],
            bounds: Bounds(timeouts: 1), goal: { $0.membership.changeCount == 2 }),
        Scenario(
            name: "transfer", script: "cluster 1 2 3 timeout=2; campaign 1; settle; propose 1 a",
            requests: ["transfer 1 2"], bounds: Bounds(timeouts: 1, crashes: 1),
            goal: { $0.leaderCount == 2 }),
        Scenario(
            name: "read", script: "\(eager); campaign 1; settle; read 1 1; campaign 2; save 2",
            requests: ["read 1 2", "read 3 3"], bounds: Bounds(), goal: { $0.readsServed == 2 }),
        // Member 3 is offered a snapshot, and the append that it has missed may still arrive.
        Scenario(
            name: "snapshot",
            script: """
                \(eager) retained=0; campaign 1; settle
                propose 1 a; save 1; deliver 1 2; save 2; deliver 2 1; apply 1; compact 1 2; disconnect 1 3; timeout 1
                receive 1>3 t1 heartbeat commit=0 round=1; deliver 3 1; drop 1 2; propose 1 b; save 1
                """,
            requests: ["install 3 1"], bounds: Bounds(timeouts: 1, crashes: 1),
            goal: { $0.installCount == 1 }),
    ]
}
