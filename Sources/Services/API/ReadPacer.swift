// ReadPacer.swift: keeps pipelined local reads from occupying their event loop or exhausting its memory.
// Belongs here: timing and postponing reads. Never here: reads that wait for a read index (ReplicaClient.swift).
// Why: a lookup among keys of 1 MiB takes milliseconds, and one read from a socket may hold a thousand requests.

internal import Calls
internal import Etcd
internal import Member

/// Runs reads at once or in later steps, between which the loop polls its connections; confined to its event loop.
final class ReadPacer {
    typealias Read = () throws(CallFailure) -> Void

    private let context: ServiceContext
    private let replicaClient: ReplicaClient
    /// The time spent on reads since the last step reset this counter, in milliseconds.
    private var busyMilliseconds: UInt64 = 0
    private var isScheduled = false
    private var waiting: [(call: any ServiceCall, read: Read)] = []

    /// How long the reads of one step may take.
    static let stepMilliseconds: UInt64 = 20
    private static let waitingReadBytes = 1 << 10

    init(context: ServiceContext, replicaClient: ReplicaClient) {
        self.context = context
        self.replicaClient = replicaClient
    }

    /// Drops the postponed reads when the event loop has stopped.
    func abandon() {
        context.memory.charge(-waiting.count * Self.waitingReadBytes)
        waiting = []
    }

    /// Runs a read immediately; returns false, without running it, if other connections must be served first.
    ///
    /// Reads are postponed once `busyMilliseconds` reaches twice `stepMilliseconds`. The step that resets the counter
    /// is scheduled at half that limit, so under ordinary load it runs in time and no read is postponed.
    @inline(__always)
    func runNow<Failure: Error>(_ read: () throws(Failure) -> Void) throws(Failure) -> Bool {
        guard busyMilliseconds < 2 * Self.stepMilliseconds else { return false }
        let startTime = context.environment.now
        defer {
            busyMilliseconds += context.environment.now.since(startTime)
            if busyMilliseconds >= Self.stepMilliseconds { schedule() }
        }
        try read()
        return true
    }

    /// Runs a read at once if possible, and otherwise in a later step.
    func run(_ call: any ServiceCall, _ read: @escaping Read) throws(CallFailure) {
        if try !runNow(read) { try postpone(call, read) }
    }

    /// Completes a call with a response whose size is known only once it is encoded.
    ///
    /// - Parameter encode: called again if the response had to wait for memory.
    func respond(
        to call: any ServiceCall, with encode: @escaping () throws(CallFailure) -> [UInt8]
    ) throws(CallFailure) {
        try run(call) { [self] () throws(CallFailure) in
            replicaClient.respond(to: call, with: try encode()) { [self] () throws(CallFailure) in
                try respond(to: call, with: encode)
            }
        }
    }

    /// Runs a read in a later step.
    func postpone(_ call: any ServiceCall, _ read: @escaping Read) throws(CallFailure) {
        guard context.memory.admits(request: Self.waitingReadBytes, isLightlyLoaded: false) else {
            throw context.refusal(.requestRefused, of: call)
        }
        context.memory.charge(Self.waitingReadBytes)
        waiting.append((call, read))
    }

    private func schedule() {
        guard !isScheduled else { return }
        isScheduled = true
        context.environment.step { [self] in
            let startTime = context.environment.now
            var done = 0
            while done < waiting.count,
                context.environment.now.since(startTime) < Self.stepMilliseconds
            {
                let (call, read) = waiting[done]
                replicaClient.attemptIfOpen(call, read)
                done += 1
            }
            waiting.removeFirst(done)
            context.memory.charge(-done * Self.waitingReadBytes)
            busyMilliseconds = 0
            isScheduled = false
            if !waiting.isEmpty { schedule() }
        }
    }
}
