// FaultRule.swift: a recurring fault in a scenario.
// Belongs here: the fault keywords of scenario files. Never here: their effect (FaultPlan.swift).

/// The faults that a scenario can name.
enum FaultKeyword: String, CaseIterable {
    /// Splits the machines into two sides that cannot reach each other.
    case partition
    /// Partitions one machine from all others.
    case isolate
    /// Blocks one direction of a link.
    case oneway
    /// Blocks all inbound or all outbound traffic of one machine.
    case asymmetric = "asymmetric"
    /// Repeatedly blocks and unblocks a link.
    case flap
    /// Adds latency to one direction of a link.
    case clog
    /// Drops one kind of message in one direction of a link.
    case filter
    /// Changes a machine's address without updating the member table, so that it can dial its peers but not be dialed.
    case relocate
    /// `crash` kills a process and `power` cuts its machine's power; the process then restarts.
    case crash
    case power
    /// Kills, pauses, isolates or powers off the leader, if a quorum remains.
    case leader
    /// Cuts a member's power just after it votes or wins an election.
    case voter, winner
    /// Cuts a member's power during a checkpoint.
    case checkpoint
    /// Cuts the leader's power after it has sent only some parts of a split batch.
    case split
    /// Cuts the power of all machines at once.
    case blackout
    /// Restarts a process gracefully.
    case restart
    /// Restarts the machines gracefully one after another, as in a rolling upgrade.
    case roll
    /// Repeatedly kills a process soon after it starts.
    case loop
    /// Suspends a process, like SIGSTOP.
    case pause
    /// Delays each turn of a process, so that it applies entries slowly.
    case slow
    /// Moves a machine's clock forward, or stops it for a while.
    case jump, freeze
    /// Makes a disk slow, full, or return I/O errors.
    case slowdisk, fulldisk, baddisk
    /// Flips bits in the database, its checksums or the log, on a minority of machines at most.
    case flip
    /// Sends database writes to the wrong page, on a minority of machines at most.
    case misdirect
    /// Corrupts database pages on any machine, but always leaves an intact copy of each page.
    case rot
    /// Permanently destroys a machine and its disk; a new machine replaces it.
    case wipe
    /// Wipes a machine's disk; it restarts at its old address and gets a new member ID.
    case lostdisk
    /// Requests a leadership transfer.
    case transfer = "transfer"
    /// Makes one membership change: adds a voter or a learner, promotes a learner, or removes a member.
    case churn
    /// Requests several membership changes concurrently.
    case concurrentChurn = "concurrent-churn"
    /// Changes the desired cluster size under automatic membership.
    case scale
    /// Partitions a client from some or all machines.
    case clientcut
    /// Adds latency to a client's links.
    case clientslow
    /// Suspends a client.
    case clientpause

    /// Whether the fault takes a duration: its length, the machine's downtime, or the distance of a `jump`.
    var hasDuration: Bool {
        switch self {
        case .partition, .isolate, .oneway, .asymmetric, .flap, .clog, .filter, .relocate, .crash,
            .power, .leader, .voter, .winner, .checkpoint, .split, .blackout, .restart, .roll,
            .loop, .pause,
            .slow,
            .jump, .freeze, .slowdisk, .fulldisk, .baddisk, .misdirect, .clientcut, .clientslow,
            .clientpause:
            true
        case .flip, .rot, .wipe, .lostdisk, .transfer, .churn, .concurrentChurn, .scale: false
        }
    }

    var affectsClients: Bool { [.clientcut, .clientslow, .clientpause].contains(self) }
}

/// A fault with its interval and duration, in microseconds.
struct FaultRule: Equatable {
    let keyword: FaultKeyword
    var every: ClosedRange<UInt64>
    /// `0...0` for keywords that take no duration.
    var duration: ClosedRange<UInt64>
}
