// CloneCheck.swift: decides whether a process that connects with a member's ID is that member or a clone of it.
// Belongs here: the decision and its error message. Never here: the member list (PeerDirectory.swift).
// Why: a clone (a process that runs on a copy of a member's data) would cast a second vote if it got messages. Even
// accepting its connection would displace the real member's connection. Members dial only the URLs in their member
// tables, so a clone at another URL is detectable: its hello (handshake) says that no peer has connected to it.

internal import Calls
internal import Etcd

/// What the local member knows about the member ID that a connecting process claims.
struct CloneCheck {
    /// The peer URLs that the local member table lists for the claimed ID.
    var listedURLs: [String]
    /// The URL in the hello of an open connection with the same ID and channel; nil if there is none.
    var connectedFrom: String?
    /// Whether there is no leader and the peer is the only other voter; its URL then need not be in any member table.
    ///
    /// With two voters this member has every committed entry, so a clone's vote cannot undo any.
    var isOnlyOtherVoter = false

    /// Returns the reason to refuse the peer; nil if there is no sign that it is a clone.
    func refusal(of hello: PeerHello) -> String? {
        #if SIMULATION
            if PeerBug.cloneAdmitted.isPlanted { return nil }
        #endif
        let id = hello.from.idText
        let isListed = listedURLs.contains(hello.url)
        if let connectedFrom,
            hello.history.hasNoInboundPeer || !isListed && hello.url != connectedFrom
        {
            return
                "member \(id) is connected already, from \(connectedFrom): if this process runs on a copy of its "
                + "data directory, stop it"
        }
        guard hello.history.isURLUnconfirmed, !isListed, !isOnlyOtherVoter else { return nil }
        return
            "no member table lists \(hello.url) for member \(id): if the member has moved, run \"etcdctl member "
            + "update \(id) --peer-urls=\(hello.url.shellWord)\" (without a quorum, first start it at its old address "
            + "again); if this process runs on a copy of its data directory, stop it"
    }
}
