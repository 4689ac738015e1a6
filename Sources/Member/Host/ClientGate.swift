// ClientGate.swift: when a member that has begun lets clients in.
// Belongs here: the rule. Never here: ports (Server/Loops/ClientPorts.swift), what is served (Services/API).
// Source: etcd serves once its member is ready, or after `--experimental-wait-cluster-ready-timeout`.

package import Storage

/// What a member has to have before clients may come; its owner guards it.
package struct ClientGate {
    /// What the replica has.
    package enum Reason: Sendable {
        /// The tables exist here, and this member in them: reads of the local state can be answered.
        case known
        /// A quorum has confirmed that the local state is up to date.
        case readable
        /// The table of members has this one's name and client URLs (K9): from then on a change of members counts it as
        /// started, so a script that waits for this member may go on with the next.
        case published
        /// A peer has data that this member's may be older than: it is served only once a quorum confirms it.
        case contested
    }

    /// What to do at a moment.
    package enum Step {
        /// Let clients in.
        case open
        /// Let them in though no quorum was heard: what needs none can be served.
        case openWithoutQuorum
        /// Look again then, or when there is a reason.
        ///
        /// `isOverdue` where so much time has passed in vain that operators should hear of it.
        case wait(until: Tick, isOverdue: Bool)
    }

    private var reasons: [Reason] = []
    private var waitEnd: Tick?

    /// Without a quorum the local state is served after this, in milliseconds; etcd waits as long.
    private static let waitMilliseconds: UInt64 = 5_000

    package init() {}

    /// The replica has something.
    package mutating func allow(_ reason: Reason) {
        if !reasons.contains(reason) { reasons.append(reason) }
    }

    /// Looks whether clients may come; the wait begins with the first look.
    package mutating func check(now: Tick) -> Step {
        if [.known, .readable, .published].allSatisfy(reasons.contains) { return .open }
        let end = waitEnd ?? now.advanced(milliseconds: Self.waitMilliseconds)
        waitEnd = end
        guard now >= end else { return .wait(until: end, isOverdue: false) }
        if reasons.contains(.known), !reasons.contains(.contested) { return .openWithoutQuorum }
        let next = now.advanced(milliseconds: Self.waitMilliseconds)
        waitEnd = next
        return .wait(until: next, isOverdue: true)
    }

    /// What this member's row in the table allows.
    ///
    /// Nothing while it is to vote and does not yet (K4): it would refuse nearly everything, for as long as it needs to
    /// catch up. After a crash the table may be older than its promotion, which the log has: then it may not have to
    /// wait for the others, who could be gone.
    ///
    /// - Parameters:
    ///   - member: what it has there once it has published itself.
    ///   - isLearner: whether it has no vote by its log.
    package static func reasons(
        in row: MemberRow, of member: MemberRow, isLearner: Bool
    ) -> [Reason] {
        guard row.role != .joining else { return isLearner ? [] : [.known] }
        return row.isPublished(as: member) ? [.known, .published] : [.known]
    }
}
