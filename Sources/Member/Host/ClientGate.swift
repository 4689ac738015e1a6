// ClientGate.swift: decides when a starting member begins to serve clients.
// Belongs here: the rule. Never here: ports (Server/Loops/ClientPorts.swift), what is served (Services/API).
// Source: etcd serves once its member is ready, or after `--experimental-wait-cluster-ready-timeout`.

package import Etcd
package import Storage

/// Tracks the conditions for serving clients; the owner must synchronize access.
package struct ClientGate {
    /// A condition that the replica reports.
    package enum Condition: Sendable {
        /// The tables exist locally and list this member, so reads of the local state can be served.
        case known
        /// A quorum has confirmed that the local state is up to date.
        case readable
        /// The member table has this member's name and client URLs (Rules.md K9).
        ///
        /// Only then does this member count as started, so a script that sees it serve can safely add the next member.
        case published
        /// A peer may have newer data, so the local state is served only after a quorum confirms it.
        case contested
    }

    /// The result of `check(now:)`.
    package enum Step {
        /// Start serving clients.
        case open
        /// Start serving clients without a quorum; only requests that need none will succeed.
        case openWithoutQuorum
        /// Check again at `until`, or when a condition is reported; if `isOverdue`, warn the operator.
        case wait(until: Tick, isOverdue: Bool)
    }

    private var conditions: [Condition] = []
    private var waitEnd: Tick?

    /// How long to wait for a quorum before serving the local state; the same as in etcd.
    private static let waitMilliseconds: UInt64 = 5_000

    package init() {}

    package mutating func record(_ reason: Condition) {
        if !conditions.contains(reason) { conditions.append(reason) }
    }

    /// Decides whether to serve clients; the first call starts the timeout.
    package mutating func check(now: Tick) -> Step {
        if [.known, .readable, .published].allSatisfy(conditions.contains) { return .open }
        let end = waitEnd ?? now.advanced(milliseconds: Self.waitMilliseconds)
        waitEnd = end
        guard now >= end else { return .wait(until: end, isOverdue: false) }
        if conditions.contains(.known), !conditions.contains(.contested) {
            return .openWithoutQuorum
        }
        let next = now.advanced(milliseconds: Self.waitMilliseconds)
        waitEnd = next
        return .wait(until: next, isOverdue: true)
    }

    /// The conditions that this member's row in the member table satisfies.
    ///
    /// A `joining` member, a learner that awaits automatic promotion, satisfies none (Rules.md K4): it would refuse
    /// nearly all requests until it catches up. After a crash, the promotion may be in the log but not yet in the
    /// table. The member then counts as `known`, so that it can serve without its peers, which may be down.
    ///
    /// - Parameters:
    ///   - member: this member's name and URLs as configured, which `row` should match.
    ///   - isLearner: whether this member is a learner according to its log.
    package static func conditions(
        in row: MemberRow, of member: MemberRow, isLearner: Bool
    ) -> [Condition] {
        guard row.role != .joining else { return isLearner ? [] : [.known] }
        return row.isPublished(as: member) ? [.known, .published] : [.known]
    }
}
