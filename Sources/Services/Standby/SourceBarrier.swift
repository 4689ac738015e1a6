// SourceBarrier.swift: makes a standby's linearizable reads wait for the source's current revision.
// Belongs here: the waiting reads of one event loop. Never here: calls to the source (Standby/SourceFollower.swift).
//
// The reads share a numbered barrier, which goes through the log. The leader sees it, then asks the source for its
// revision, and records the number once it has applied that revision. A read shares only a barrier sent after it came.
// While the standby relays writes, the member asks the source itself, which saves both log entries.

internal import Calls
internal import Etcd
internal import Member
internal import Storage

/// Confined to an event loop.
final class SourceBarrier {
    private typealias Read = (call: any ServiceCall, run: ReadPacer.Read, deadline: Tick)

    private static let pollMilliseconds: UInt64 = 5
    /// Below etcdctl's timeout of 5 s, so that its user sees the reason.
    private static let timeoutMilliseconds: UInt64 = 4000
    private static let waitingMax = 10_000

    private let context: ServiceContext
    private let replicaClient: ReplicaClient
    let waiters: RevisionWaiters
    /// The reads of the barrier in flight, and those that wait for the next one.
    private var current: [Read] = []
    private var next: [Read] = []

    init(_ context: ServiceContext, _ replicaClient: ReplicaClient) {
        (self.context, self.replicaClient) = (context, replicaClient)
        waiters = RevisionWaiters(context)
    }

    func abandon() {
        (current, next) = ([], [])
        waiters.abandon()
    }

    /// Runs a read that has its read index: at once on a primary, and after a barrier on a standby.
    func run(_ call: any ServiceCall, _ read: @escaping ReadPacer.Read) throws(CallFailure) {
        guard context.status.access != .readWrite else { return try read() }
        guard next.count < Self.waitingMax else { throw CallFailure(.tooManyRequests) }
        next.append(
            (call, read, context.environment.now.advanced(milliseconds: Self.timeoutMilliseconds)))
        sendIfIdle()
    }

    private func sendIfIdle() {
        guard current.isEmpty, !next.isEmpty else { return }
        swap(&current, &next)
        do throws(CallFailure) {
            try context.relaysWrites() ? askSource() : askLeader()
        } catch {
            finish(error.status)
        }
    }

    private func askSource() {
        let deadline = context.environment.now.advanced(
            milliseconds: context.limits.requestTimeoutMilliseconds)
        let probe = RelayRequest(method: .range, message: [], deadline: deadline, users: nil)
        context.relay?(probe) { [self] outcome in
            switch outcome {
            case .notForwarded, .usersChanged: askLeader()
            case .failure(let status): finish(status)
            case .response(_, let revision, let epoch):
                let reads = exchange(&current, with: [])
                // After a promotion, the source's later revisions do not count.
                waiters.wait(for: revision, epoch: epoch, until: deadline) { [self] outcome in
                    run(
                        reads,
                        unless: outcome == .missing ? EtcdError.timeoutAppliedIndex.status : nil)
                }
                sendIfIdle()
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
            record = try context.reading { (reader, _) throws(StorageError) in
                try StandbyRecord(storedOn: reader.connection)
            }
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
