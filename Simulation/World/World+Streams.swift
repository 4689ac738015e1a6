// World+Streams.swift: checks when a server may close a watch stream, and when it must.
// Belongs here: checks against the member's state. Never here: cancellation of single watches (WatchChecker.swift).
// Source: Rules.md G9, K8. A needlessly closed stream makes clients such as Kubernetes relist all keys; a stream left
// open on a leaderless member receives no events.

@testable import Services

@testable import Calls
@testable import Member

extension World {
    /// The number of leaderless election timeouts after which streams that require a leader must be closed.
    ///
    /// A member still accepts such streams during the first timeout. It checks for a leader once per timeout, so a
    /// second timeout may pass until a check finds none. It closes the streams three timeouts after that check. That
    /// makes five, and the sixth is a margin.
    private static let leaderlessTimeoutsMax: UInt64 = 6

    /// Checks that a running process had a valid reason to close a watch stream.
    ///
    /// The reason is valid if the process is shutting down, is a learner, has a faulty disk, or lacks the leader that
    /// the client requires. A compaction or a stall can justify closing the stream too.
    func checkEnd(ofStreamOn process: MemberProcess, needsLeader: Bool, _ status: RPCStatus) {
        // A compaction may remove a revision while its events are being streamed.
        if status == WatchHub.transferInterrupted, process.status.published.compactedRevision > 0 {
            return
        }
        // A member with a small memory limit refuses entries at times. It stalls if a slow disk keeps its memory full,
        // or if a faulty link keeps the leader from resending them. The stall lasts until the member catches up.
        let wasSlow = process.node.disk.syncMicrosecondsMax > setup.disk.syncMicroseconds
        let catchUp = setup.network.idleTimeoutMicroseconds + delayMax
        let wasCut = process.node.lastLinkFault.map { now.since($0) <= catchUp } ?? false
        if process.status.appends.isStalled, setup.memoryLimits != nil, wasSlow || wasCut { return }
        let isLeaderMissing = needsLeader && process.status.raft.leader == nil
        guard process.acceptsCalls, !process.status.raft.isLearner, process.node.disk.isHealthy,
            !isLeaderMissing
        else { return }
        fail(
            "stream end",
            "\(process.node.name) closed a watch stream without a valid reason: \(status)")
    }

    /// Schedules a check that a member, having lost its leader, closes the streams that require a leader.
    func awaitEnds(ofStreamsOn process: MemberProcess) {
        // Servers poll by their own clock, so a frozen clock can delay them arbitrarily.
        guard let leaderlessPeriod = process.status.raft.leaderlessPeriod,
            !setup.rules.contains(where: { $0.keyword == .freeze })
        else { return }
        let lost = now
        let timeout = process.settings.electionTimeoutMilliseconds
        process.after(microseconds: .milliseconds(Self.leaderlessTimeoutsMax * timeout)) {
            [self] process in
            // Skip a process that was paused: it may not have polled yet.
            guard process.status.raft.leaderlessPeriod == leaderlessPeriod,
                process.node.pausedUntil <= lost,
                clients.hasWatches(needingLeaderOn: process)
            else { return }
            fail(
                "stream end",
                "\(process.node.name) has had no leader for \(Self.leaderlessTimeoutsMax) election "
                    + "timeouts, but keeps watches open that require a leader")
        }
    }
}
