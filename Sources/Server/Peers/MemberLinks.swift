// MemberLinks.swift: this member's own connections to one other member.
// Belongs here: what is kept beside them. Never here: when there are any, and what goes over them (PeerNetwork.swift).

internal import Etcd
internal import Transport

/// The connections to one member.
struct MemberLinks {
    let member: UInt64
    var urls: [String]
    let log: PeerLink
    let forward: PeerLink
    var counts: PeerCounts
    var probe: PeerProbe
    var heartbeatRoute = HeartbeatRoute()
    /// It is no member any more, which it may not know yet: it is told so, and asked for nothing.
    var isLeaving = false

    /// Has connections that can't be made for now tried again at once.
    func dialNow() {
        log.dialNow()
        forward.dialNow()
    }

    func stop() {
        log.stop()
        forward.stop()
    }
}

extension PeerURL {
    /// Where a member's URL points.
    init(_ url: EndpointURL) {
        self.init(
            isTLS: url.scheme.isSecure, host: url.host, port: url.port, isUnix: url.scheme.isUnix)
    }
}
