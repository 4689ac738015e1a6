// MemoryQueue.swift: reads that wait until there is memory for their responses.
// Belongs here: their order and their deadline. Never here: the thresholds (MemoryAccount.swift).
// Any thread may free memory without notifying the queue, so the queue polls while it is not empty.

internal import Calls
internal import Etcd
internal import Member

/// The waiting reads of one event loop; confined to that loop.
final class MemoryQueue {
    private struct Waiter {
        let call: any ServiceCall
        let fits: () -> Bool
        let since: Tick
        var deadline: Tick
        let resume: (_ hasMemory: Bool) -> Void
    }

    private let memory: MemoryAccount
    private let environment: any LoopEnvironment
    private let timeoutMilliseconds: UInt64
    private var waiters: [Waiter] = []
    private var isScheduled = false

    static let intervalMilliseconds: UInt64 = 10
    /// How long the timeout is suspended while clients read earlier responses, which is slow on a slow link.
    static let readersMillisecondsMax: UInt64 = 30_000

    init(memory: MemoryAccount, environment: any LoopEnvironment, timeoutMilliseconds: UInt64) {
        self.memory = memory
        self.environment = environment
        self.timeoutMilliseconds = timeoutMilliseconds
    }

    /// Calls `resume` with true once `fits` returns true, or with false when the call has waited too long.
    func wait(
        _ call: any ServiceCall, until fits: @escaping () -> Bool,
        resume: @escaping (_ hasMemory: Bool) -> Void
    ) {
        memory.shared.record(.responseQueued, client: call.address)
        let now = environment.now
        let deadline = now.advanced(milliseconds: timeoutMilliseconds)
        waiters.append(
            Waiter(call: call, fits: fits, since: now, deadline: deadline, resume: resume))
        schedule()
    }

    /// Drops all waiters when the event loop has stopped.
    func abandon() { waiters = [] }

    private func schedule() {
        guard !isScheduled, !waiters.isEmpty else { return }
        isScheduled = true
        environment.after(milliseconds: Self.intervalMilliseconds) { [self] in
            isScheduled = false
            let now = environment.now
            var remaining: [Waiter] = []
            let awaitsReaders = memory.awaitsReaders
            for var waiter in exchange(&waiters, with: []) where waiter.call.isOpen {
                if awaitsReaders, now.since(waiter.since) < Self.readersMillisecondsMax {
                    waiter.deadline = now.advanced(milliseconds: timeoutMilliseconds)
                }
                // Resuming a read runs it, so limit the time spent here; the loop must also serve other connections.
                let hasTime = environment.now.since(now) < ReadPacer.stepMilliseconds
                let hasMemory = hasTime && waiter.fits()
                if hasMemory || waiter.deadline <= now {
                    waiter.resume(hasMemory)
                } else {
                    remaining.append(waiter)
                }
            }
            waiters = remaining + waiters
            schedule()
        }
    }
}
