// HeartbeatRoute.swift: decides when a heartbeat is also sent on the second connection to a member.
// Belongs here: the estimate. Never here: sending (PeerNetwork.swift).
// Why: on a slow link, an entry of some 100 KiB takes longer than the election timeout. Heartbeats queued behind it on
// the log connection arrive too late, and a healthy leader is replaced.

internal import Etcd
internal import Host
internal import Machine
internal import Member
internal import Raft
internal import Storage

/// Estimates the backlog on the log connection to one member.
struct HeartbeatRoute {
    /// The assumed drain rate, 400 kbit/s, which even a slow shared link achieves.
    private static let bytesPerMillisecond: UInt64 = 50
    /// A backlog up to this size is harmless: it drains in 160 ms at the assumed rate.
    private static let bytesIgnored: UInt64 = 8 << 10
    /// The maximum of the leader's flow control window, which bounds the real backlog.
    private static let bytesInFlightMax: UInt64 = 16 << 20
    /// The minimum interval between duplicated heartbeats, because each one wakes the peer.
    private static let intervalMillisecondsMin: UInt64 = 50

    private var bytes: UInt64 = 0
    private var countedAt: UInt64 = 0
    private var usedAt: UInt64 = 0

    /// Adds frames to the backlog; returns the index of a heartbeat to duplicate on the second connection, if any.
    mutating func usesSecondConnection(_ messages: [Message], _ frames: [PeerFrame.Content]) -> Int?
    {
        let added = frames.reduce(0) { $0 + UInt64($1.payload.count) }
        guard bytes + added > Self.bytesIgnored else {
            bytes += added
            return nil
        }
        let index = messages.lastIndex { $0.body.isHeartbeat }
        let isWanted = usesSecondConnection(
            adding: added, withHeartbeat: index != nil, at: MonotonicClock.now.milliseconds)
        return isWanted ? index : nil
    }

    /// Updates the backlog estimate; returns whether to duplicate the heartbeat on the second connection.
    mutating func usesSecondConnection(
        adding added: UInt64, withHeartbeat: Bool, at milliseconds: UInt64
    ) -> Bool {
        let drained = (milliseconds - countedAt) * Self.bytesPerMillisecond
        countedAt = milliseconds
        bytes = min((bytes > drained ? bytes - drained : 0) + added, Self.bytesInFlightMax)
        guard withHeartbeat, bytes > Self.bytesIgnored,
            milliseconds - usedAt >= Self.intervalMillisecondsMin
        else { return false }
        usedAt = milliseconds
        return true
    }
}

extension Message.Body {
    fileprivate var isHeartbeat: Bool {
        if case .heartbeat = self { true } else { false }
    }
}
