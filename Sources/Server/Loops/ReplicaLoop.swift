// ReplicaLoop.swift: the replica's event loop: has it take its turns, and hands out what it says.
// Belongs here: waking, the clock. Never here: what a turn consists of (HostedMember), any decision (Replica).
// The loop is that of the connections between members: what one of them says is read, decided on and answered
// by one wake-up of one thread. Waking costs more than most of what is done then.

package import Machine
package import Member
internal import NIOCore

extension MonotonicClock {
    /// The time as decisions know it.
    package static var now: Tick { Tick(milliseconds: nanoseconds / 1_000_000) }
}

/// Runs the replica on an event loop until stopped.
final class ReplicaLoop: MemberHost, @unchecked Sendable {
    // @unchecked Sendable: everything but the constants is touched on `loop` alone.
    private let member: HostedMember
    private let dispatcher: LoopDispatcher
    private let checkpointer: Checkpointer
    private let loop: any EventLoop
    private var slowTurns: SlowTurnLogger
    /// When the present turn began.
    private var turnStart = Tick(milliseconds: 0)
    /// For when nothing comes; nil before the start and after the end.
    private var timer: LoopTimer?
    /// The turn that follows a long one.
    private var deferredTurn: Scheduled<Void>?
    /// How long the connections are read after a long turn: enough for some MiB.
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

    /// Begins; what was added before waits for it.
    func start() throws(NodeError) {
        let timer = try LoopTimer(on: loop) { [weak self] in self?.turnIfDue() }
        loop.execute { [self] in
            self.timer = timer
            // A start is no slow request: nothing that begins in the future is late.
            turnStart = Tick(milliseconds: .max)
            member.start(on: self)
        }
    }

    /// Ends it after what is in hand; from another thread.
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

    /// What `ReplicaInbox` calls when something came.
    func wake() {
        loop.execute { [self] in turn() }
    }

    private func turn() {
        // What came before the start, or during a long turn, waits for the turn that is about to come.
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
            // Tasks that are due would run before the connections are read.
            timer?.clear()
            deferredTurn = loop.scheduleTask(in: Self.readingTime) { [self] in
                deferredTurn = nil
                turn()
            }
        case .at(let deadline): timer?.set(deadline, now: now)
        }
    }

    func resumeCheckpoints() { checkpointer.resume() }

    /// Takes a turn if it is time for one.
    private func turnIfDue() {
        guard let timer, deferredTurn == nil else { return }
        let deadline = member.replica.nextWake
        if let deadline, now < deadline { timer.set(deadline, now: now) } else { turn() }
    }
}
