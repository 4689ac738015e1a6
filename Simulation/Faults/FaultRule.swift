// FaultRule.swift: one kind of fault that comes again and again.
// Belongs here: the words of scenarios for faults. Never here: their effect (FaultPlan.swift).

/// What a scenario can make happen to machines.
enum FaultKeyword: String, CaseIterable {
    /// Two halves that can't hear each other.
    case partition
    /// One machine is cut off.
    case isolate
    /// One way between two machines is cut.
    case oneway
    /// One machine hears nobody, or is heard by nobody.
    case asymmetric = "asymmetric"
    /// The way between two machines comes and goes quickly.
    case flap
    /// One way between two machines is slow.
    case clog
    /// Messages of one kind don't get through one way.
    case filter
    /// One machine is not where the table of members says: only connections that it makes itself stand.
    case relocate
    /// A process is killed, or its machine loses power, and starts again.
    case crash
    case power
    /// The leader is killed, paused, isolated or loses its power, if a quorum remains.
    case leader
    /// A member that has just voted, or won an election, crashes and is back at once.
    case voter, winner
    /// A member that has begun to write a checkpoint loses its power in the midst of it, and is back at once.
    case checkpoint
    /// A leader that has sent only some parts of a split batch loses its power.
    case split
    /// All processes at once.
    case blackout
    /// A process stops in good order and starts again.
    case restart
    /// The same on one machine after the other, as in an upgrade.
    case roll
    /// A process is killed as soon as it has started, over and over.
    case loop
    /// A process does nothing for a while.
    case pause
    /// A process takes long for each of its turns, and so applies slowly.
    case slow
    /// A machine's clock moves ahead, or stands still for a while.
    case jump, freeze
    /// A disk takes long, has no space, returns errors.
    case slowdisk, fulldisk, baddisk
    /// Bits of files turn over: of the database, of its checksums, of the log; on a minority at most.
    case flip
    /// Writes to a database file land on another page of it, on a minority at most.
    case misdirect
    /// Bits of database files turn over on every machine, but never on all in the same page.
    case rot
    /// A machine with its disk is gone for good; another takes its place.
    case wipe
    /// A machine loses its disk and starts again under its old address: the members give it a new identity.
    case lostdisk
    /// Leadership is moved by request.
    case transfer = "transfer"
    /// A member is added as a learner and promoted, or removed.
    case churn
    /// Several changes of the members are asked for at the same time.
    case concurrentChurn = "concurrent-churn"
    /// There are to be more members, or fewer, where they organise themselves.
    case scale
    /// A client is cut off from some machines or all.
    case clientcut
    /// What a client sends and gets takes long.
    case clientslow
    /// A client does nothing for a while.
    case clientpause

    /// Whether it takes a time: how long it lasts, or a machine stays away; of `jump`, how far the clock goes.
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

    /// Whether it befalls a client and not the cluster.
    var affectsClients: Bool { [.clientcut, .clientslow, .clientpause].contains(self) }
}

/// A fault with how often it comes and how long it lasts, in microseconds.
struct FaultRule: Equatable {
    let keyword: FaultKeyword
    var every: ClosedRange<UInt64>
    /// Nothing but 0 for words that take no time.
    var duration: ClosedRange<UInt64>
}
