// PeerBug.swift: planted bugs in what a member concludes from its peers.
// Belongs here: their names. Never here: what each does, which stands where it is planted.
// They show only after an operator's accident, which no scenario has: PeerAccidentTests.swift looks for them.

#if SIMULATION
    /// A bug in the handling of evidence from peers.
    enum PeerBug: String, CaseIterable, Sendable {
        /// A single-node cluster ignores members of the cluster that it has forgotten.
        case supersessionIgnored
        /// A member of another incarnation stops a cluster that has several members.
        case strayStopsCluster
        /// A copy of a member is answered at the URL that it names.
        case cloneAdmitted
        /// The leader does not notice that a member's log went backwards.
        case lostEntriesUnnoticed
        /// A member that was told of its lost entries votes as if it had never had them.
        case lostEntriesVote
        /// A migration continues on pages that lack entries which etcd has committed.
        case outdatedPagesAccepted

        /// The bug of the worlds that one test runs; other tests of the process do not see it.
        @TaskLocal static var planted: PeerBug?

        var isPlanted: Bool { Self.planted == self }
    }
#endif
