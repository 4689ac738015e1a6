// HealthLimits.swift: the times by which members judge themselves and each other, in milliseconds.
// Belongs here: the values and their reasons. Never here: elections, which have their own timeouts (Raft).

enum HealthLimits {
    /// The interval between beacons.
    static let beacon: UInt64 = 500
    /// The interval between the checks of a member that serves.
    static let check: UInt64 = 100
    /// How long news of a peer counts; one beacon may be lost.
    static let freshness: UInt64 = 1250
    /// How long a member may lack its leader, or be behind it, and still be ready.
    ///
    /// It covers a failover, and the transfer that bypasses a cut link. It is more than twice `freshness`, so a fault
    /// of the whole cluster ends all evidence before any member acts on it.
    static let tolerance: UInt64 = 3000
    /// How many request timeouts a member that still receives entries may be behind before it turns clients away.
    ///
    /// The TLS handshakes of an API server that is turned away take seconds of a thin link, which the log needs.
    static let catchUpTimeouts: UInt64 = 3
    /// How long a write may wait for the disk before the member is unfit.
    static let slowDisk: UInt64 = 1000
    /// How long peers must have served before a member leaves its clients to them.
    static let evidenceMin: UInt64 = 1000
    /// How long clients stay turned away after the last evidence; it covers an election among the peers.
    static let evidenceLifetime: UInt64 = 5000
}
