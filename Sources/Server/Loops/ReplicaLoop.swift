// ReplicaLoop.swift: the replica's event loop, which runs its turns and sends its output.
// Belongs here: wake-ups and the clock. Never here: the steps of a turn (HostedMember), any decision (Replica).
// Peer connections run on the same loop, so that reading, processing and responding to a message takes a single wake-up
// of one thread. A wake-up usually costs more than the processing.

internal import Etcd
internal import Host
internal import Machine
internal import Member
internal import NIOCore

/// Runs the replica on an event loop until stopped.
final class ReplicaLoop: MemberHost, @unchecked Sendable {
    // @unchecked Sendable: everything but the constants is touched on `loop` alone.
    private let member: HostedMember
    private let dispatcher: LoopDispatcher
    private let checkpointer: Checkpointer
    private let loop: any EventLoop
    private var slowTurns: SlowTurnLogger
    private var turnStart = Tick(milliseconds: 0)
    /// Wakes the replica when no input arrives; nil before `start` and after `stop`.
    private var timer: LoopTimer?
    /// The turn that is scheduled after a long turn, once the connections have been read.
    private var deferredTurn: Scheduled<Void>?
    /// The pause for reading connections after a long turn; enough for several MiB.
    private static let readingTime = TimeAmount.milliseconds(5)

    init(
        member: HostedMember, dispatcher: LoopDispatcher, checkpointer: Checkpointer,
        slowTurns: SlowTurnLogger, loop: any EventLoop
    ) {
        self.member = member
        self.dispatcher = dispatcher
        self.checkpointer = checkpointer
        self.slowTurns = slowTurns
        self.loop = loop
    }

    /// Starts the replica; input that arrived earlier is processed afterward.
    func start() throws(NodeError) {
        let timer = try LoopTimer(on: loop) { [weak self] in self?.turnIfDue() }
        loop.execute { [self] in
            self.timer = timer
            // A start time in the future keeps startup from being logged as a slow turn.
            turnStart = Tick(milliseconds: .max)
            member.start(on: self)
        }
    }

    /// Stops the replica after its current turn; blocks, so must be called from another thread.
    func stop() {
        do {
            try loop.submit { [self] in
                member.stop()
                deferredTurn?.cancel()
                timer?.close()
                timer = nil
            }.wait()
        } catch {
            preconditionFailure("the event loop stopped before its replica: \(error)")
        }
    }

    /// Called by `ReplicaInbox` when input arrives.
    func wake() {
        loop.execute { [self] in turn() }
    }

    private func turn() {
        // Before the start, or while a turn is deferred, the upcoming turn will process the input.
        guard timer != nil, deferredTurn == nil else { return }
        turnStart = now
        dispatcher.meter.woke(
            due: member.replica.nextWake, now: turnStart,
            sendsHeartbeats: member.replica.isLeading && !member.replica.isSingleNode)
        dispatcher.turnBegan = turnStart
        member.turn(on: self)
        dispatcher.turnBegan = nil
    }

    // MARK: MemberHost

    var now: Tick { MonotonicClock.now }

    func send(after requests: [ReplicaRequest]) {
        dispatcher.flush()
        slowTurns.logIfSlow(since: turnStart, requests: requests)
    }

    func wake(_ next: NextTurn) {
        switch next {
        case .soon: wake()
        case .afterReading:
            // Use a delay, because an immediate task would run before the connections are read.
            timer?.clear()
            deferredTurn = loop.scheduleTask(in: Self.readingTime) { [self] in
                deferredTurn = nil
                turn()
            }
        case .at(let deadline): timer?.set(deadline, now: now)
        }
    }

    func resumeCheckpoints() { checkpointer.resume() }

    private func turnIfDue() {
        guard let timer, deferredTurn == nil else { return }
        let deadline = member.replica.nextWake
        if let deadline, now < deadline { timer.set(deadline, now: now) } else { turn() }
    }
}
