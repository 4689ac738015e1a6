// SystemThread.swift: an operating system thread.
// Belongs here: starting, joining and scheduling a thread. Never here: the code that runs on it.

internal import CProcess
internal import Glibc
internal import Synchronization

/// A thread that runs one closure; it is detached if this object is released without `join`.
package final class SystemThread: @unchecked Sendable {
    // @unchecked Sendable: `handle` is written once in the initializer.
    private let handle: pthread_t
    private let isJoined = Atomic<Bool>(false)

    private final class Body: Sendable {
        let run: @Sendable () -> Void

        init(_ run: @escaping @Sendable () -> Void) {
            self.run = run
        }
    }

    /// - Parameter name: what `top -H` shows, in at most 15 bytes.
    package init(_ name: String, run: @escaping @Sendable () -> Void) {
        var handle = pthread_t()
        let named = Body {
            Self.setName(name)
            run()
        }
        let body = Unmanaged.passRetained(named).toOpaque()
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

    /// Waits for the thread to exit; only the first call waits.
    package func join() {
        guard !isJoined.exchange(true, ordering: .relaxed) else { return }
        pthread_join(handle, nil)
    }

    deinit {
        if !isJoined.load(ordering: .relaxed) { pthread_detach(handle) }
    }

    /// Names the calling thread.
    package static func setName(_ name: String) { process_name_thread(name) }

    // SCHED_BATCH of sched(7), which the C library's header does not expose to Swift.
    private static let batchPolicy: Int32 = 3

    /// Stops the calling thread from preempting others on wakeup: it waits for an idle CPU or the end of a time slice.
    ///
    /// Work then accumulates in larger batches, also for clients on the same host, and needs fewer context switches. A
    /// non-default policy that the operator has chosen is left unchanged.
    package static func useBatchScheduling() {
        guard sched_getscheduler(0) == SCHED_OTHER else { return }
        var parameter = sched_param()
        // This is only an optimization, so ignore the error if a sandbox forbids it.
        _ = sched_setscheduler(0, batchPolicy, &parameter)
    }

    /// Gives the calling thread about a tenth of the CPU share of a competing thread.
    ///
    /// The priority is no lower than that because other threads may wait for a lock that this thread holds.
    package static func lowerPriority() {
        // On Linux, 0 means the calling thread.
        _ = setpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0, 10)
    }
}
