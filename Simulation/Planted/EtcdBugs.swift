// EtcdBugs.swift: real etcd bugs, and the planted bugs that model them.
// Belongs here: each bug's summary, or why Martlet cannot have it. Never here: the planted bugs (PlantedBugs.swift).
// Source: the track record in tests/robustness of etcd-io/etcd, and the issues that it names.

/// An etcd bug listed by etcd's robustness tests.
public struct EtcdBug: Sendable {
    /// The number of the issue, or of the pull request that fixed it.
    public let issue: Int
    /// What went wrong.
    public let summary: String
    /// The names of the planted bugs that model it; empty if Martlet cannot have this bug.
    public let bugs: [String]
    /// Why Martlet cannot have this bug; empty if it can.
    public let reason: String

    private init(_ issue: Int, _ summary: String, _ bugs: [String], reason: String = "") {
        self.issue = issue
        self.summary = summary
        self.bugs = bugs
        self.reason = reason
    }

    /// All listed bugs, oldest first.
    public static let all = [
        EtcdBug(
            13766, "a crash under load leaves a member that skips entries", ["redoSkipsEntry"]),
        EtcdBug(
            14370, "a single-node cluster loses acknowledged writes in a crash",
            ["soleVoterUnsaved"]),
        EtcdBug(
            14571, "members that check permissions differently apply different writes", [],
            reason: "only the leader checks; followers receive pages"),
        EtcdBug(
            14685, "a crash during defragmentation leaves a member that skips entries",
            ["redoSkipsEntry"]),
        EtcdBug(
            15220, "a progress notification arrives before the events that it covers",
            ["progressOvertakes"]),
        EtcdBug(
            15271, "a watch resumed on a partitioned member goes back in time",
            ["futureWatchRewound"]),
        EtcdBug(17247, "a watch gets an event twice", ["sharedReadRepeats"]),
        EtcdBug(
            17529, "a watch whose stream is congested loses events", ["congestedWatchSkips"]),
        EtcdBug(
            17780, "the revision decreases after a compaction and a crash",
            ["newestDeletionCompacted"]),
        EtcdBug(
            18089, "watches miss a delete event after a compaction",
            ["newestDeletionCompacted"]),
        EtcdBug(
            18667, "transactions that read compacted revisions make members diverge",
            ["txnReadsCompacted"]),
        EtcdBug(
            19179, "a watch from the compacted revision misses its delete event",
            ["newestDeletionCompacted"]),
        EtcdBug(
            20221, "a watch from a future revision gets earlier events or progress",
            ["watchIgnoresStart", "futureWatchTold"]),
    ]
}
