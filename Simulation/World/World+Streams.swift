// World+Streams.swift: when a server may end the watches of a client, and when it has to.
// Belongs here: what is known of the member at that moment. Never here: ends of single watches (WatchChecker.swift).
// Source: Rules.md G9, K8. A client that loses its stream without need lists all of its keys anew, as those of
// Kubernetes do; one that keeps it on a member without a leader hears of no change.

@testable import Services

@testable import Calls
@testable import Member

extension World {
    /// Election timeouts without a leader after which streams whose clients need one have ended.
    ///
    /// One may begin until the first is over. The server looks once in each, and has to have seen no leader for three.
    private static let leaderlessTimeoutsMax: UInt64 = 6

    /// A process that runs ends a stream of watches.
    ///
    /// It may do so if it is about to stop, is a learner, can't rely on its disk, or has no leader for a client that
    /// needs one.
    func checkEnd(ofStreamOn process: MemberProcess, needsLeader: Bool, _ status: RPCStatus) {
        // A compaction may overtake a revision that is streamed.
        if status == WatchHub.transferInterrupted, process.status.compactedRevision > 0 { return }
        // A slow disk may stall a member that has little memory for pages. It stays stalled until it catches up.
        let wasSlow = process.node.disk.syncMicrosecondsMax > setup.disk.syncMicroseconds
        if process.status.isStalled, setup.memoryLimits != nil, wasSlow { return }
        let isLeaderMissing = needsLeader && process.status.leader == 0
        guard process.acceptsCalls, !process.status.isLearner, process.node.disk.isHealthy,
            !isLeaderMissing
        else { return }
        fail(
            "stream end",
            "\(process.node.name) closed a watch stream without a valid reason: \(status)")
    }

    /// A member has lost its leader: unless one comes, streams have to end whose clients need one.
    func awaitEnds(ofStreamsOn process: MemberProcess) {
        // Servers look by their own clock: late, where it stands still.
        guard let leaderlessPeriod = process.status.leaderlessPeriod,
            !setup.rules.contains(where: { $0.keyword == .freeze })
        else { return }
        let lost = now
        let timeout = process.settings.electionTimeoutMilliseconds
        process.after(microseconds: .milliseconds(Self.leaderlessTimeoutsMax * timeout)) {
            [self] process in
            // After a pause it looks again first.
            guard process.status.leaderlessPeriod == leaderlessPeriod, process.node.pausedUntil <= lost,
                clients.hasWatches(needingLeaderOn: process)
            else { return }
            fail(
                "stream end",
                "\(process.node.name) has had no leader for \(Self.leaderlessTimeoutsMax) election "
                    + "timeouts, but keeps watches open that require a leader")
        }
    }
}
