// CloneCheck.swift: whether a process that connects under a member's id is that member, or a copy of it.
// Belongs here: the decision and its text. Never here: who the members are (PeerDirectory.swift).
// Why: a copy that is answered votes a second time, and a copy that is merely admitted replaces the connection of the
// member itself. Members dial the URLs in their tables, so they never reach a copy that runs somewhere else.

internal import Calls
internal import Etcd

/// What this member knows about the id under which a process connects.
struct CloneCheck {
    /// The peer URLs of that member in this member's table.
    var listedURLs: [String]
    /// The URL in the hello of that member's open connection on the same channel; nil if there is none.
    var connectedFrom: String?
    /// Whether there is no leader, and the two are the only voters: then this member has all that was committed.
    var isOnlyOtherVoter = false

    /// Why the caller is refused; nil if nothing marks it as a copy.
    func refusal(of hello: PeerHello) -> String? {
        #if SIMULATION
            if PeerBug.cloneAdmitted.isPlanted { return nil }
        #endif
        let id = hello.from.idText
        let isListed = listedURLs.contains(hello.url)
        if let connectedFrom, hello.history.hasNoInboundPeer || !isListed && hello.url != connectedFrom {
            return
                "member \(id) is connected already, from \(connectedFrom): if this process runs on a copy of its "
                + "data directory, stop it"
        }
        guard hello.history.isURLUnconfirmed, !isListed, !isOnlyOtherVoter else { return nil }
        return
            "no member table lists \(hello.url) for member \(id): if the member has moved, run \"etcdctl member "
            + "update\" (without a quorum, first start it at its old address again); if this process runs on a copy of "
            + "its data directory, stop it"
    }
}
