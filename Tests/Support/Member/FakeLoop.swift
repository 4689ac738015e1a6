// FakeLoop.swift: an event loop and a call that a test holds in its hand.
// Belongs here: what stands in for a connection and its loop. Never here: replicas and stores (ReplicaRig.swift).

@testable import Calls
@testable import Etcd
@testable import Member
@testable import Services

/// An event loop whose turns and timers the test runs.
final class FakeLoop: LoopEnvironment {
    private var time = Tick(milliseconds: 0)
    /// How far the clock advances whenever it is read.
    var millisecondsPerReading: UInt64 = 0
    var now: Tick {
        time = time.advanced(milliseconds: millisecondsPerReading)
        return time
    }
    /// What the next request gets that needs one.
    var nonce: UInt64 {
        get {
            defer { nextNonce &+= nonceStep }
            return nextNonce
        }
        set { nextNonce = newValue }
    }
    /// How far one nonce is from the next; 0: all are the same.
    var nonceStep: UInt64 = 0
    private var nextNonce: UInt64 = 1
    private var turns: [() -> Void] = []
    private var timers: [(due: Tick, body: () -> Void)] = []
    /// Requests that the replica has not taken yet.
    private(set) var submitted: [ReplicaRequest] = []
    private(set) var turn: UInt64 = 0
    /// Whether the replica's queue is full.
    var isQueueFull = false
    /// Notified, a turn later, of a request that the full queue refused.
    var refused: ((CallTicket) -> Void)?
    var wallClockSeconds: Int64 = 1_000_000
    /// Whether the queue of the compute threads is full.
    var isComputeFull = false
    /// Whether the work that runs now stands for that of another thread.
    private(set) var isOnOtherThread = false

    func compute(
        _ work: @escaping @Sendable () -> [UInt8]?, then done: @escaping ([UInt8]?) -> Void
    ) -> Bool {
        guard !isComputeFull else { return false }
        turns.append { [unowned self] in
            isOnOtherThread = true
            let result = work()
            isOnOtherThread = false
            done(result)
        }
        return true
    }

    func later(_ body: @escaping () -> Void) { turns.append(body) }

    /// Steps that wait until the loop has looked at its connections; nil if it does so after each turn.
    var heldSteps: [() -> Void]?

    func step(_ body: @escaping () -> Void) {
        if heldSteps == nil { later(body) } else { heldSteps?.append(body) }
    }

    func after(milliseconds: UInt64, _ body: @escaping () -> Void) {
        timers.append((now.advanced(milliseconds: milliseconds), body))
    }

    func submit(_ request: ReplicaRequest) {
        guard isQueueFull, case .call(let ticket) = request.origin else {
            return submitted.append(request)
        }
        turns.append { [self] in refused?(ticket) }
    }

    /// Runs what waits for the next turn; false if nothing does.
    func runTurn() -> Bool {
        let bodies = turns
        turns = []
        bodies.forEach { $0() }
        return !bodies.isEmpty
    }

    /// Lets time pass and runs the timers that are due.
    func pass(milliseconds: UInt64) {
        time = time.advanced(milliseconds: milliseconds)
        let due = timers.filter { $0.due <= now }
        timers.removeAll { $0.due <= now }
        due.forEach { $0.body() }
    }

    /// Drops what waits: it holds the request router, which holds this loop.
    func forget() {
        turns = []
        heldSteps = nil
        timers = []
        submitted = []
        refused = nil
    }

    func takeSubmitted() -> [ReplicaRequest] {
        defer { submitted = [] }
        turn += 1
        return submitted
    }
}

/// A call that keeps what is sent on it.
final class FakeCall: ServiceCall {
    var credentials = Credentials()
    var load: ConnectionLoad?
    var expires: Tick?
    var work = CallWork.none
    var bufferedBytes = 0
    var isOpen = true
    private(set) var messages: [[UInt8]] = []
    private(set) var status: RPCStatus?
    /// Whether its client is held back.
    private(set) var isPaused = false

    func send(_ message: consuming [UInt8]) {
        precondition(status == nil, "a message after the end of the call")
        messages.append(message)
    }
    func beginMessage(length: Int) { messages.append([]) }
    func sendPart(_ bytes: consuming [UInt8]) { messages[messages.count - 1] += bytes }
    func pauseReceiving() { isPaused = true }
    func resumeReceiving() { isPaused = false }

    func finish(_ status: RPCStatus) {
        precondition(self.status == nil, "a second end of the call")
        self.status = status
        isOpen = false
    }
}
