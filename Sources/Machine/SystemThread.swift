// SystemThread.swift: a thread of the system.
// Belongs here: starting one, waiting for its end, how the system schedules it. Never here: what runs on it.

internal import Glibc
internal import Synchronization

/// A thread that runs one piece of code.
///
/// Its memory is given back when it was waited for, or when nobody can wait for it any more.
package final class SystemThread: @unchecked Sendable {
    // @unchecked Sendable: `handle` is written once in the initialiser.
    private let handle: pthread_t
    private let isJoined = Atomic<Bool>(false)

    private final class Body: Sendable {
        let run: @Sendable () -> Void

        init(_ run: @escaping @Sendable () -> Void) {
            self.run = run
        }
    }

    package init(_ run: @escaping @Sendable () -> Void) {
        var handle = pthread_t()
        let body = Unmanaged.passRetained(Body(run)).toOpaque()
        let code = pthread_create(
            &handle, nil,
            { raw in
                guard let raw else { return nil }
                Unmanaged<Body>.fromOpaque(raw).takeRetainedValue().run()
                return nil
            }, body)
        precondition(code == 0, "pthread_create: \(code)")
        self.handle = handle
    }

    /// Waits until it has ended; only the first to ask does.
    package func join() {
        guard !isJoined.exchange(true, ordering: .relaxed) else { return }
        pthread_join(handle, nil)
    }

    deinit {
        if !isJoined.load(ordering: .relaxed) { pthread_detach(handle) }
    }

    // SCHED_BATCH of sched(7), which the C library's header keeps from Swift.
    private static let batchPolicy: Int32 = 3

    /// From now on the calling thread interrupts no other one when there is work for it: it waits for a free processor
    /// or for the end of a time slice.
    ///
    /// More work is there by then, also for clients on the same machine, and all of it needs fewer changes of threads.
    /// Whoever runs Martlet may have chosen another policy: it stays.
    package static func useBatchScheduling() {
        guard sched_getscheduler(0) == SCHED_OTHER else { return }
        var parameter = sched_param()
        // Where a sandbox forbids it nothing is lost.
        _ = sched_setscheduler(0, batchPolicy, &parameter)
    }

    /// From now on the calling thread gets a tenth of what others get of a processor that they want as well.
    ///
    /// No less: while it holds a lock, others wait for it.
    package static func lowerPriority() {
        // Linux takes 0 for the calling thread.
        _ = setpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0, 10)
    }
}
