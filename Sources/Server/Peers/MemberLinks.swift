// MemberLinks.swift: this member's outgoing connections to one peer.
// Belongs here: per-peer state. Never here: when to connect, and what to send (PeerNetwork.swift).

internal import Etcd
internal import Raft
internal import Transport

struct MemberLinks {
    let member: MemberID
    var urls: [String]
    let log: PeerLink
    let forward: PeerLink
    var counts: PeerCounts
    var probe: PeerProbe
    var heartbeatRoute = HeartbeatRoute()
    /// Whether the peer was removed, perhaps without knowing it; it gets Raft messages, but no forwarded requests.
    var isLeaving = false

    /// Redials any disconnected link immediately, skipping its backoff.
    func dialNow() {
        log.dialNow()
        forward.dialNow()
    }

    func stop() {
        log.stop()
        forward.stop()
    }
}

extension PeerConnection {
    /// The member at the other end; Transport knows it only as a number.
    var peer: MemberID { MemberID(member) }
}
