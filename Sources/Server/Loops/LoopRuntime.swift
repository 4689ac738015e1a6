// LoopRuntime.swift: binds the services of one event loop to NIO, Transport and the replica's inbox.
// Belongs here: adapters. Never here: behavior (RequestRouter, Endpoints, WatchHub).

internal import Calls
internal import DequeModule
internal import Etcd
internal import Glibc
internal import Host
internal import Machine
internal import Member
internal import NIOCore
internal import Services
internal import Storage
internal import Transport

/// The environment of the services on a NIO event loop.
final class NIOLoopEnvironment: LoopEnvironment {
    private let loop: any EventLoop
    private let inbox: ReplicaInbox
    private let pool: ComputePool
    private let queryPool: ComputePool
    private let diskPools: DiskPools?
    private var outgoing: [ReplicaRequest] = []
    private(set) var turn: UInt64 = 0
    private var isFlushScheduled = false
    /// Queued steps of long-running work.
    private var steps = Deque<() -> Void>()
    private var isStepDue = false
    /// How long short steps follow one another; polling between them would cost a timer and a wakeup each.
    private static let stepSeriesTime = TimeAmount.milliseconds(1)
    /// Whether a gRPC message has arrived in this turn, so that `endOfTurn` will flush without a scheduled task.
    var isInTurn = false
    /// Called for each request that the full inbox refused.
    var refused: ((ReplicaRequest) -> Void)?

    init(
        loop: any EventLoop, inbox: ReplicaInbox, pool: ComputePool, queryPool: ComputePool? = nil,
        diskPools: DiskPools? = nil
    ) {
        self.loop = loop
        self.inbox = inbox
        self.pool = pool
        self.queryPool = queryPool ?? pool
        self.diskPools = diskPools
    }

    var now: Tick { MonotonicClock.now }

    /// The clock that Transport uses for the start times of calls.
    var nowNanoseconds: Int64 { Int64(loop.now.uptimeNanoseconds) }
    var processorMilliseconds: UInt64 { CPUClock.threadMilliseconds }

    var nonce: UInt64 { UInt64.random(in: .min ... .max) }

    var wallClockSeconds: Int64 { Int64(time(nil)) }

    var wallClockNanoseconds: Int64 { WallClock.nanosecondsSince1970 }

    func compute(
        _ work: @escaping @Sendable () -> [UInt8]?, then done: @escaping ([UInt8]?) -> Void
    ) -> Bool {
        pool.run(work, on: loop, then: NIOLoopBound(done, eventLoop: loop))
    }

    func background(
        _ work: @escaping @Sendable () -> [UInt8]?, then done: @escaping ([UInt8]?) -> Void
    ) -> Bool {
        queryPool.run(
            {
                SystemThread.lowerPriority()
                return work()
            }, on: loop, then: NIOLoopBound(done, eventLoop: loop))
    }

    func readDisk(
        _ queue: DiskQueue, _ work: @escaping @Sendable () -> Bool,
        then done: @escaping (Bool) -> Void
    ) -> Bool {
        (diskPools?[queue] ?? pool).run(work, on: loop, then: NIOLoopBound(done, eventLoop: loop))
    }

    func later(_ body: @escaping () -> Void) {
        let bound = NIOLoopBound(body, eventLoop: loop)
        loop.execute { bound.value() }
    }

    func step(_ body: @escaping () -> Void) {
        steps.append(body)
        armStep()
    }

    private func armStep() {
        guard !isStepDue, !steps.isEmpty else { return }
        isStepDue = true
        loop.assumeIsolated().executeAfterPendingIO { [self] in
            takeSteps(until: loop.now + Self.stepSeriesTime)
        }
    }

    /// Runs steps as separate tasks, so that each one's output is flushed, and polls the sockets after `end`.
    private func takeSteps(until end: NIODeadline) {
        let step = steps.removeFirst()
        step()
        guard steps.isEmpty || loop.now >= end else {
            return loop.assumeIsolated().execute { [self] in takeSteps(until: end) }
        }
        isStepDue = false
        armStep()
    }

    func after(milliseconds: UInt64, _ body: @escaping () -> Void) {
        let bound = NIOLoopBound(body, eventLoop: loop)
        loop.scheduleTask(in: .milliseconds(Int64(milliseconds))) { bound.value() }
    }

    func submit(_ request: ReplicaRequest) {
        outgoing.append(request)
        guard !isInTurn, !isFlushScheduled else { return }
        isFlushScheduled = true
        // Outside a transport turn, `endOfTurn` is not called, so schedule a flush.
        later { [self] in flush() }
    }

    /// Submits the turn's requests to the replica, taking the inbox's lock once.
    func flush() {
        isFlushScheduled = false
        isInTurn = false
        turn += 1
        guard !outgoing.isEmpty else { return }
        inbox.add(&outgoing)
        guard !outgoing.isEmpty else { return }
        let tooMany = outgoing
        outgoing.removeAllForReuse()
        tooMany.forEach { refused?($0) }
    }
}

/// Handles the RPCs of one event loop.
final class LoopRPCHandler: RPCHandler {
    private let calls: CallRunner
    private let environment: NIOLoopEnvironment
    private let methods = Method.allCases

    init(calls: CallRunner, environment: NIOLoopEnvironment) {
        self.calls = calls
        self.environment = environment
    }

    func start(_ call: RPCCall) {
        calls.start(call, methods[call.methodIndex], metadata: call.metadata)
    }

    func received(_ call: RPCCall, _ message: [UInt8]) {
        guard call.isOpen else { return }
        environment.isInTurn = true
        calls.receive(call, methods[call.methodIndex], message)
    }

    func sent(_ call: RPCCall) {
        calls.countStreamMessage(of: methods[call.methodIndex])
    }

    func halfClosed(_ call: RPCCall) {
        calls.halfClosed(call.work)
    }

    func deadlineStatus(of call: RPCCall) -> RPCStatus {
        methods[call.methodIndex].deadlineError.status
    }

    func canceled(_ call: RPCCall, _ reason: CancelReason) {
        calls.canceled(call.work)
        call.work = .none
    }

    func drained(_ call: RPCCall) {
        calls.drained(call.work)
    }

    func finished(_ call: RPCCall, _ code: GRPCCode) {
        calls.finished(call, methods[call.methodIndex], code)
    }

    func endOfTurn() {
        calls.endTurn()
        environment.flush()
    }
}
