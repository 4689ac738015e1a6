// PeerBug.swift: planted bugs in what a member concludes from its peers.
// Belongs here: their names. Never here: their implementations, which are at the code that they break.
// Only operator errors trigger them, and no simulation scenario has those; PeerAccidentTests.swift detects them.

#if SIMULATION
    enum PeerBug: String, CaseIterable, Sendable {
        /// A re-bootstrapped single-node cluster ignores connections from members of its former, larger cluster.
        case supersessionIgnored
        /// A member of another incarnation stops a cluster that has several members.
        case strayStopsCluster
        /// A clone of a member is admitted, and is sent messages at the URL that it advertises.
        case cloneAdmitted
        /// The leader does not notice that a member's log went backwards.
        case lostEntriesUnnoticed
        /// A member that was told of its lost entries votes as if it had never had them.
        case lostEntriesVote
        /// A migration continues on pages that lack entries which etcd has committed.
        case outdatedPagesAccepted

        /// The bug planted in the current test's worlds; task-local, so other tests in the process are unaffected.
        @TaskLocal static var planted: PeerBug?

        var isPlanted: Bool { Self.planted == self }
    }
#endif
