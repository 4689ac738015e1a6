// RepeatedSnapshotDetector.swift: detects members that need one snapshot after another.
// Belongs here: which snapshot each member was sent, and when. Never here: sending it (SnapshotSender.swift).
// This runs on the sender, because the receiver restarts with each snapshot and forgets the previous one.

internal import Etcd
internal import Logging
internal import Member
internal import Raft
internal import Storage
internal import Synchronization

/// Remembers the last complete snapshot sent to each member; thread-safe.
final class RepeatedSnapshotDetector: Sendable {
    private struct Sent {
        let member: MemberID
        let index: LogIndex
        let time: Tick
    }

    /// A member that needs another snapshot within this time is not keeping up with the log.
    private static let windowMilliseconds: UInt64 = 600_000

    private let last = Mutex<[Sent]>([])
    private let warning: RateLimitedWarning

    init(_ logger: Logger) {
        warning = RateLimitedWarning(logger)
    }

    /// Records that the snapshot at a log index was sent completely.
    func sent(_ index: LogIndex, to member: MemberID, at now: Tick) {
        last.withLock { last in
            last.removeAll { $0.member == member || now.since($0.time) > Self.windowMilliseconds }
            last.append(Sent(member: member, index: index, time: now))
        }
    }

    /// Handles a snapshot request, and warns if the member received a complete snapshot recently.
    func requested(_ baseline: SnapshotBaseline, by member: MemberID, at now: Tick) {
        // A member is not slow just because it repairs corruption (`wanted`), or could not use the last snapshot.
        guard baseline.wanted.isEmpty else { return }
        let former: Sent? = last.withLock { last in
            let newest = LogIndex(baseline.newestIndex)
            let index = last.firstIndex { $0.member == member && $0.index <= newest }
            // Remove the record, so that a retry after a broken connection does not warn again.
            return index.map { last.remove(at: $0) }
        }
        guard let former, now.since(former.time) <= Self.windowMilliseconds else { return }
        warning.log(
            "a member needs a snapshot again: it cannot keep up with the writes. Check its disk and its network link",
            [
                "member": "\(member.idText)",
                "since the last": "\(now.since(former.time) / 1000)s",
            ], at: now)
    }
}
