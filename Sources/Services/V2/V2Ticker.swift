// V2Ticker.swift: has the leader end the keys of API v2 whose time is over.
// Belongs here: when to look. Never here: what ends (Member/V2, V2Expiry.swift): the leader decides by its own clock.
// One loop of a member looks twice a second, and reads only if something has changed or is due.

internal import Etcd
internal import Member
internal import Storage

/// Looks for keys that are due; confined to one event loop.
package final class V2Ticker {
    private let context: LoopContext
    private let reportLeader: (UInt64) -> Void
    /// What was read last.
    private var lastReadIndex: UInt64 = 0
    private var term: UInt64 = 0
    private var nextExpiry: Int64?
    /// The time that was written down last, and when this member first saw it.
    private var written: (time: Int64, seen: Tick)?

    /// How often it looks, in milliseconds.
    private static let intervalMilliseconds: UInt64 = 500
    /// How much longer others wait than the leader, which may not serve API v2 itself.
    private static let followerDelayNanoseconds: Int64 = 3_000_000_000

    /// - Parameter reportLeader: told the leader at each look; 0 is none.
    package init(router: RequestRouter, reportLeader: @escaping (UInt64) -> Void) {
        context = router.context
        self.reportLeader = reportLeader
    }

    /// Looks now, and then again and again as long as anybody holds this.
    package func run() {
        check()
        context.environment.after(milliseconds: Self.intervalMilliseconds) { [weak self] in self?.run() }
    }

    private func check() {
        let now = context.environment.now
        reportLeader(context.status.leader)
        let applied = context.status.applied
        if applied != lastReadIndex, context.status.totalBytes > 0 {
            lastReadIndex = applied
            read(now)
        }
        guard let nextExpiry, let written, context.status.leader != 0 else { return }
        // A new leader counts from its first command on.
        let isNewTerm = context.status.term != term
        let time = written.time + Int64(now.since(written.seen)) * 1_000_000
        let isLeading = context.status.leader == context.identity.memberID
        // A leader of an older release can't end them.
        guard isLeading || !context.status.hasMemberWithoutV2 else { return }
        let due = min(nextExpiry, written.time + V2Limits.timeLagMax) + (isLeading ? 0 : Self.followerDelayNanoseconds)
        guard time >= due || isNewTerm && isLeading else { return }
        term = context.status.term
        var command = V2Command(.expire, V2Path(.keys, names: []))
        command.time = context.environment.wallClockNanoseconds
        context.environment.submit(
            ReplicaRequest(origin: .nobody, body: .v2(command), byteCount: 0))
    }

    private func read(_ now: Tick) {
        do throws(StorageError) {
            let found = try context.store.read { (keys, _) throws(StorageError) in
                try V2Reader(keys.tree).firstExpiry()
            }
            nextExpiry = found?.end
            guard let found else { return written = nil }
            if written?.time != found.written { written = (found.written, now) }
        } catch {
            context.store.report(error)
        }
    }
}
