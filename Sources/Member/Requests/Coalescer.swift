// Coalescer.swift: decides when requests are coalesced into one message, and how long they may wait for that.
// Belongs here: the rule. Never here: what is sent (Replica+Reads.swift).
// Why: a peer message costs as much as twenty of the requests in it. When a response arrives, its clients are about to
// send their next requests; sending immediately would split them into ever smaller groups.

/// Whether requests should wait for those that are about to come.
///
/// Requests are counted since the start, by whoever receives them: `begun`. Those of the last group, and those that
/// came since it was sent, are as many as there are clients; three quarters of them are worth waiting for.
struct Coalescer {
    /// How many had begun when the last group was sent.
    private var covered = 0
    /// How many the last group had.
    private(set) var last = 0
    /// How many shall have begun before the next group goes.
    private(set) var target = 0
    /// When it goes whatever their number.
    private(set) var until = Tick(milliseconds: 0)

    /// Notes a group that was sent.
    mutating func sent(begun: Int) {
        last = begun - covered
        covered = begun
        until = Tick(milliseconds: 0)
    }

    /// Notes that the answer to a group came: the next one begins to gather.
    mutating func responseReceived(begun: Int, now: Tick) {
        let clients = last + begun - covered
        guard clients >= ReplicaLimits.coalescingMin else { return }
        target = covered + clients * 3 / 4
        until = now.advanced(milliseconds: ReplicaLimits.coalescingMilliseconds)
    }

    /// Whether the next group should wait for others.
    func holds(begun: Int, now: Tick) -> Bool { now < until && begun < target }
}
