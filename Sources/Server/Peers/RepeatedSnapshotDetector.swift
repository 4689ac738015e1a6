// RepeatedSnapshotDetector.swift: notices members that need one snapshot after the other.
// Belongs here: who was sent what, and when. Never here: sending it (SnapshotSender.swift).
// The sender notices it: a member starts anew with each snapshot, and has forgotten the one before.

internal import Etcd
internal import Logging
internal import Member
internal import Storage
internal import Synchronization

/// Remembers the last snapshot that each member was sent as a whole; any thread.
final class RepeatedSnapshotDetector: Sendable {
    private struct Sent {
        let member: UInt64
        let index: UInt64
        let time: Tick
    }

    /// A member that keeps up with the log needs none for longer.
    private static let windowMilliseconds: UInt64 = 600_000

    private let last = Mutex<[Sent]>([])
    private let warning: RateLimitedWarning

    init(_ logger: Logger) {
        warning = RateLimitedWarning(logger)
    }

    /// The state as of a log index has been sent to a member, to its end.
    func sent(_ index: UInt64, to member: UInt64, at now: Tick) {
        last.withLock { last in
            last.removeAll { $0.member == member || now.since($0.time) > Self.windowMilliseconds }
            last.append(Sent(member: member, index: index, time: now))
        }
    }

    /// A member asks for a state: warns if it had the last one whole, a few minutes ago.
    func requested(_ baseline: SnapshotBaseline, by member: UInt64, at now: Tick) {
        // Damage says nothing about how fast a member is, nor does a snapshot that it could not use.
        guard baseline.wanted.isEmpty else { return }
        let former: Sent? = last.withLock { last in
            let index = last.firstIndex { $0.member == member && $0.index <= baseline.newestIndex }
            // Asking again after a broken connection is not another need.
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
