// FormatSupport.swift: whether all members accept a format, as far as the leader knows.
// Belongs here: that decision. Never here: changing the format (Executor+Format.swift).
// Source: Documentation/internals/Formats.md. Every Raft message states the newest format that its sender accepts.

internal import Etcd
internal import Raft
internal import Storage

/// The members that prevent the cluster from using a format.
struct FormatSupport: Equatable {
    /// Members that run an older release, or are configured to keep plain values.
    private(set) var refusing: [MemberRow] = []
    /// Members that have not yet reported a format on their current connections.
    private(set) var unreachable: [MemberRow] = []

    /// - Parameters:
    ///   - members: all members, learners included.
    ///   - own: the leader, and the newest format that it accepts.
    init(
        for format: StoreFormat, members: [MemberRow], view: ClusterView,
        own: (id: MemberID, format: StoreFormat)
    ) {
        for row in members {
            let peer = view.peers.first { $0.id == row.member }
            guard let accepted = row.member == own.id ? own.format : peer?.format else {
                unreachable.append(row)
                continue
            }
            if accepted < format { refusing.append(row) }
        }
        #if SIMULATION
            if ServerBug.formatIgnoresOldMember.isPlanted { refusing = [] }
            if ServerBug.formatIgnoresDownMember.isPlanted { unreachable = [] }
        #endif
    }

    var isUnanimous: Bool { refusing.isEmpty && unreachable.isEmpty }
}
