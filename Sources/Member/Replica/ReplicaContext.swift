// ReplicaContext.swift: what all parts of the replica may read, and the only type that may change it.
// Belongs here: access to the Raft node and the time. Never here: performing effects (Replica+Effects.swift).

internal import Etcd
internal import Raft
internal import Storage

/// The dependencies that the replica shares with its parts, and a read-only view of Raft and the time.
final class ReplicaContext {
    let settings: ReplicaSettings
    let log: LogStore
    let pages: PageStore
    let status: SharedStatus
    let output: any ReplicaOutput
    /// The replica's own reader of the committed state.
    let store: LoopStore
    fileprivate(set) var node: RaftNode
    fileprivate(set) var now = Tick(milliseconds: 0)

    init(
        settings: ReplicaSettings, node: RaftNode, log: LogStore, pages: PageStore,
        status: SharedStatus, output: any ReplicaOutput
    ) {
        self.settings = settings
        self.node = node
        self.log = log
        self.pages = pages
        self.status = status
        self.output = output
        store = LoopStore(pages: pages) { _ in }
    }
}

/// A type that owns one piece of the replica's state.
///
/// A part changes only its own state and calls only the parts that its initializer takes. No part has a reference to
/// the `Replica`, or to the `RaftDriver`, which alone can step Raft. A part returns whatever must happen next, such as
/// the requests to queue again.
///
/// During slow work, the page store and the executor call the replica to send heartbeats. Those callbacks read `node`
/// and `Replica.pipeline`, so neither may be in the middle of a mutation when a part uses the store.
protocol ReplicaPart: AnyObject {
    var context: ReplicaContext { get }
}

extension ReplicaPart {
    // A getter would copy these two large values.
    var node: RaftNode { @inline(__always) _read { yield context.node } }
    var settings: ReplicaSettings { @inline(__always) _read { yield context.settings } }

    var now: Tick { context.now }
    var log: LogStore { context.log }
    var pages: PageStore { context.pages }
    var store: LoopStore { context.store }
    var status: SharedStatus { context.status }
    var output: any ReplicaOutput { context.output }

    /// When a request that arrives now times out.
    var requestDeadline: Tick { now.advanced(milliseconds: settings.requestTimeoutMilliseconds) }

    /// Whether this member leads a cluster that has no other voters or learners.
    var leadsAlone: Bool { status.raft.leadsAsSoleVoter && node.membership.learners.isEmpty }
}

/// The one part that advances the Raft node and the time.
///
/// Only the `Replica` has it, and must perform the effects of each step.
final class RaftDriver: ReplicaPart {
    let context: ReplicaContext
    private var ticks: RaftTicker
    /// Whether this initial member still waits for a quorum to confirm the bootstrap, and so takes no part in Raft.
    private(set) var awaitsBootstrapQuorum: Bool

    init(_ context: ReplicaContext) {
        self.context = context
        awaitsBootstrapQuorum = context.settings.isUnconfirmedInitialMember
        ticks = RaftTicker(
            milliseconds: context.settings.tickMilliseconds,
            lateMilliseconds: context.settings.lateMilliseconds)
    }

    func start(now: Tick) {
        context.now = now
        ticks.start(now: now)
    }

    func confirmBootstrap() { awaitsBootstrapQuorum = false }

    func setTime(_ now: Tick) { context.now = now }

    func step(_ input: Input) -> Effects { context.node.step(input) }

    /// Passes a measured round-trip time to the failure detector.
    func noteRoundTrip(to member: MemberID, ticks: Double?) {
        context.node.noteRoundTrip(to: member, ticks: ticks)
    }

    /// When the next tick that has an effect is due.
    var nextTick: Tick { ticks.due(after: ticksUntilDue) }

    var awaitsSave: Bool { withoutCopy { $0.awaitsSave } }

    func entries(in range: Range<LogIndex>) -> [Entry] { withoutCopy { $0.entries(in: range) } }

    func isContinued(at index: LogIndex) -> Bool { withoutCopy { $0.entry(at: index).isContinued } }

    func contradiction(in message: Message) -> EntryID? {
        withoutCopy { $0.contradiction(in: message) }
    }

    private var ticksUntilDue: Int { withoutCopy { $0.ticksUntilDue } }

    /// For the calls into Raft that every turn makes; the compiler copies the node for a call that only reads it.
    private func withoutCopy<Value>(_ read: (inout RaftNode) -> Value) -> Value {
        read(&context.node)
    }

    /// A single node's ticks have no effect; skipping them lets an idle member sleep.
    private var needsTicks: Bool { !leadsAlone && !awaitsBootstrapQuorum }

    /// Processes the overdue ticks before the first one that would fire a timer.
    func skipIdleTicks(until now: Tick) {
        guard ticks.isDue(now: now), needsTicks else { return }
        let idle = ticks.skip(before: ticksUntilDue, now: now)
        context.node.skip(ticks: idle)
    }

    /// Runs the ticks that are due, and passes the effects of each to `perform`.
    func runTicks(_ perform: (Effects) throws(StorageError) -> Void) throws(StorageError) {
        ticks.dropMissedTicks(now: now)
        while ticks.take(now: now) {
            if needsTicks { try perform(step(.tick)) }
        }
    }
}
