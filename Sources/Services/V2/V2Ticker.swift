// V2Ticker.swift: sends the leader a command to expire API v2 keys when one is due.
// Belongs here: when to send it. Never here: which keys expire; the leader's clock decides (V2Store, V2Expiry.swift).
// One event loop per member polls twice a second, and reads the store only if the applied index has changed.

internal import Etcd
internal import Member
package import Raft
internal import Storage
internal import V2Store

/// Polls for keys that are due to expire; confined to one event loop.
package final class V2Ticker {
    private let context: ServiceContext
    private let reportLeader: (MemberID?) -> Void
    private var lastReadIndex: LogIndex = .zero
    private var term: Term = .zero
    private var nextExpiry: Int64?
    /// The last persisted value of the leader's expiry clock, and when this member first saw that value.
    private var persistedTime: (time: Int64, seen: Tick)?
    /// The persisted difference between the wall clock and the expiry clock.
    private var offset: Int64 = 0

    private static let intervalMilliseconds: UInt64 = 500
    /// The extra delay after which followers send the command too, because the leader may not serve API v2 itself.
    private static let followerDelayNanoseconds: Int64 = 3_000_000_000

    /// - Parameter reportLeader: called on each poll with the leader's ID, or nil if there is no leader.
    package init(router: RequestRouter, reportLeader: @escaping (MemberID?) -> Void) {
        context = router.context
        self.reportLeader = reportLeader
    }

    /// Polls now, and then periodically until the ticker is released.
    package func run() {
        check()
        context.environment.after(milliseconds: Self.intervalMilliseconds) { [weak self] in
            self?.run()
        }
    }

    private func check() {
        let now = context.environment.now
        reportLeader(context.status.raft.leader)
        let applied = context.status.published.applied
        if applied != lastReadIndex, context.status.published.totalBytes > 0 {
            lastReadIndex = applied
            read(now)
        }
        guard let nextExpiry, let persistedTime, context.status.raft.leader != nil else { return }
        // A new leader's expiry clock starts only with its first v2 command, so the leader sends one at once.
        let isNewTerm = context.status.raft.term != term
        let time = persistedTime.time + Int64(now.since(persistedTime.seen)) * 1_000_000
        let isLeading = context.status.raft.leader == context.identity.member
        // Send nothing to a leader that may run a release without API v2, because it could not execute the command.
        guard isLeading || !context.status.peers.hasMemberWithoutV2 else { return }
        let due =
            min(nextExpiry, persistedTime.time + V2Limits.timeLagMax)
            + (isLeading ? 0 : Self.followerDelayNanoseconds)
        // The command also corrects the offset. The margin is doubled, because `time` lags by up to one poll.
        let wallClock = context.environment.wallClockNanoseconds
        let hasStepped = !V2Limits.clockErrors.contains((wallClock - time - offset) / 2)
        guard time >= due || isLeading && (isNewTerm || hasStepped) else { return }
        term = context.status.raft.term
        var command = V2Command(.expire, path: V2Path(.keys, names: []))
        command.time = wallClock
        context.environment.submit(
            ReplicaRequest(origin: .nobody, body: .v2(command), byteCount: 0))
    }

    private func read(_ now: Tick) {
        do throws(StorageError) {
            let found = try context.store.read { (keys, _) throws(StorageError) in
                try V2Reader(keys.tree).firstExpiry()
            }
            nextExpiry = found?.end
            guard let found else { return persistedTime = nil }
            offset = found.offset
            if persistedTime?.time != found.written { persistedTime = (found.written, now) }
        } catch {
            context.store.report(error)
        }
    }
}
