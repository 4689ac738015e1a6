// RelayObstacle.swift: why a member cannot relay a request now, and what that means for its health.
// Belongs here: the reasons and their waits. Never here: detecting them (SourceRelay.swift).

internal import Etcd
internal import Member

enum RelayObstacle: Equatable, CustomStringConvertible {
    case misconfigured(String)
    case notFollowing
    case unreachable(String)
    case oldUsers, missingUsers, noSpace, lag

    var description: String {
        switch self {
        case .misconfigured(let reason), .unreachable(let reason): reason
        case .notFollowing: "the standby has stopped following it, or copies it again"
        case .oldUsers:
            "its copy of the source's users is over \(RelayRecord.usersAgeSecondsMax) s old, or its clock differs "
                + "from its leader's"
        case .missingUsers: "the source requires a login, and its users are not copied yet"
        case .noSpace: "the standby has a NOSPACE alarm"
        case .lag: "the standby lags behind it"
        }
    }
}

/// Turns the obstacles to writes into a member's `RelayCondition`.
struct RelayAssessment {
    /// How long an obstacle may last before the member is not ready; the leader may need longer to replace a source.
    private static let graceMilliseconds: (lag: UInt64, other: UInt64) = (4000, 1000)
    /// How long events may be missing before watches end; a member of etcd without a leader takes about as long.
    private static let staleMilliseconds: UInt64 = 5000

    private var obstructedSince: Tick?
    private var missingSince: Tick?

    /// - Parameter mayMissEvents: whether the member lags, or cannot find out if it does.
    mutating func condition(with obstacle: RelayObstacle?, mayMissEvents: Bool, now: Tick)
        -> RelayCondition
    {
        obstructedSince = obstacle == nil ? nil : obstructedSince ?? now
        missingSince = mayMissEvents ? missingSince ?? now : nil
        var condition = RelayCondition()
        condition.isStale = now.since(missingSince ?? now) >= Self.staleMilliseconds
        condition.writes = obstacle == nil ? .relayed : .delayed
        let grace = obstacle == .lag ? Self.graceMilliseconds.lag : Self.graceMilliseconds.other
        guard let obstacle, now.since(obstructedSince ?? now) >= grace else { return condition }
        // Under NOSPACE a member stays ready, as in etcd.
        condition.writes = .failing(reason: "\(obstacle)")
        condition.isUnavailable = obstacle != .noSpace
        return condition
    }
}
