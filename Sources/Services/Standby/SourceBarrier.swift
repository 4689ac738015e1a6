// SourceBarrier.swift: makes a standby's linearizable reads wait for the source's current revision.
// Belongs here: the waiting reads of one event loop. Never here: calls to the source (Standby/SourceFollower.swift).
//
// The reads share a numbered barrier, which goes through the log. The leader sees it, then asks the source for its
// revision, and records the number once it has applied that revision. A read shares only a barrier sent after it came.
// While the standby relays writes, the member asks the source itself, which saves both log entries.

internal import Calls
internal import Etcd
internal import Member

/// Confined to an event loop.
final class SourceBarrier {
    private typealias Read = (call: any ServiceCall, run: ReadPacer.Read, deadline: Tick)

    private static let pollMilliseconds: UInt64 = 5
    /// Below etcdctl's timeout of 5 s, so that its user sees the reason.
    private static let timeoutMilliseconds: UInt64 = 4000
    /// How long reads wait for an earlier probe, so that a slow source does not delay them twice.
    private static let overlapMilliseconds: UInt64 = 50
    private static let waitingMax = 20_000

    private let context: ServiceContext
    private let replicaClient: ReplicaClient
    let waiters: RevisionWaiters
    /// The reads of the barrier in flight, and those that wait for the next one.
    private var current: [Read] = []
    private var next: [Read] = []
    /// The reads of the open calls to the source, by number; never iterated.
    private var probes: [UInt64: [Read]] = [:]
    private var lastProbe: UInt64 = 0
    private var probedCount = 0
    private var hasOverlapTimer = false

    init(context: ServiceContext, replicaClient: ReplicaClient) {
        self.context = context
        self.replicaClient = replicaClient
        waiters = RevisionWaiters(context)
    }

    func abandon() {
        current = []
        next = []
        probes = [:]
        probedCount = 0
        waiters.abandon()
    }

    /// Runs a read that has its read index: at once on a primary, and after a barrier on a standby.
    func run(_ call: any ServiceCall, _ read: @escaping ReadPacer.Read) throws(CallFailure) {
        guard context.status.published.access != .readWrite else { return try read() }
        guard current.count + next.count + probedCount < Self.waitingMax else {
            throw CallFailure(.tooManyRequests)
        }
        next.append(
            (call, read, context.environment.now.advanced(milliseconds: Self.timeoutMilliseconds)))
        sendIfIdle()
    }

    private func sendIfIdle(overlaps: Bool = false) {
        guard current.isEmpty, !next.isEmpty else { return }
        guard overlaps || probes[lastProbe] == nil else {
            guard !exchange(&hasOverlapTimer, with: true) else { return }
            return context.environment.after(milliseconds: Self.overlapMilliseconds) { [self] in
                hasOverlapTimer = false
                sendIfIdle(overlaps: true)
            }
        }
        swap(&current, &next)
        do throws(CallFailure) {
            if let record = try context.relayingRecord() {
                askSource(in: record.epoch)
            } else {
                askLeader()
            }
        } catch {
            finish(error.status)
        }
    }

    private func askSource(in epoch: UInt64) {
        let deadline = context.environment.now.advanced(
            milliseconds: context.limits.requestTimeoutMilliseconds)
        let probe = RelayRequest(
            method: .range, message: [], deadline: deadline, users: nil, epoch: epoch)
        lastProbe += 1
        probedCount += current.count
        probes[lastProbe] = exchange(&current, with: [])
        context.relay?(probe) { [self, lastProbe] outcome in
            guard let reads = probes.removeValue(forKey: lastProbe) else { return }
            probedCount -= reads.count
            defer { sendIfIdle() }
            switch outcome {
            case .notTaken: next = reads + next
            case .failure(let status): run(reads, unless: status)
            case .message(let message):
                guard let revision = ReceivedHeaderResponse(valid: message)?.header.revision else {
                    return run(reads, unless: EtcdError.timeoutConnectionLost.status)
                }
                // After a promotion, the source's later revisions do not count.
                waiters.wait(for: revision, epoch: epoch, until: deadline) { [self] outcome in
                    run(
                        reads,
                        unless: outcome == .missing ? EtcdError.timeoutAppliedIndex.status : nil)
                }
            }
        }
    }

    private func askLeader() {
        let call = InternalCall { [self] status, message in
            guard let response = message.flatMap(StandbyResponse.init(valid:)) else {
                return finish(status)
            }
            guard response.isAccepted || !response.record.phase.isReadOnly else {
                return finish(response.record.refusal)
            }
            poll(for: response.record.barrier)
        }
        replicaClient.attempt(call) { () throws(CallFailure) in
            try replicaClient.submit(call, .control(.standby(.with { $0.action = .barrier })), 0)
        }
    }

    private func poll(for barrier: UInt64) {
        guard let deadline = current.last?.deadline else { return }
        let record: StandbyRecord
        do throws(CallFailure) {
            record = try context.standbyRecord()
        } catch {
            return finish(error.status)
        }
        guard record.phase.isReadOnly else { return finish(nil) }
        guard record.phase == .following else { return finish(record.refusal) }
        guard record.passedBarrier < barrier else { return finish(nil) }
        guard context.environment.now < deadline else {
            let reason =
                "etcdserver: this standby cannot confirm the current revision of \(record.source); "
                + "a serializable read returns its own state"
            return finish(RPCStatus(.failedPrecondition, reason))
        }
        context.environment.after(milliseconds: Self.pollMilliseconds) { [self] in
            poll(for: barrier)
        }
    }

    /// Runs the reads of the current barrier, or fails them.
    private func finish(_ failure: RPCStatus?) {
        run(exchange(&current, with: []), unless: failure)
        sendIfIdle()
    }

    private func run(_ reads: [Read], unless failure: RPCStatus?) {
        for read in reads {
            context.environment.step { [replicaClient] in
                guard let failure else { return replicaClient.attemptIfOpen(read.call, read.run) }
                replicaClient.end(read.call, failure)
            }
        }
    }
}
