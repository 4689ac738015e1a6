// Monitor.swift: a pthread mutex and its condition variables.
// Belongs here: locking and waking. Never here: the guarded state; each guarded field documents its monitor.
// Source: POSIX.1-2017 pthread_mutex_lock, pthread_cond_wait; a signal without waiters costs no system call.

import Glibc

/// A mutual exclusion lock, not recursive.
package final class Monitor: @unchecked Sendable {
    // @unchecked Sendable: the mutex guards itself; the pointer never changes.
    fileprivate let mutex: UnsafeMutablePointer<pthread_mutex_t>

    package init() {
        mutex = .allocate(capacity: 1)
        let code = pthread_mutex_init(mutex, nil)
        precondition(code == 0, "pthread_mutex_init: \(code)")
    }

    deinit {
        pthread_mutex_destroy(mutex)
        mutex.deallocate()
    }

    package func lock() {
        let code = pthread_mutex_lock(mutex)
        precondition(code == 0, "pthread_mutex_lock: \(code)")
    }

    package func unlock() {
        let code = pthread_mutex_unlock(mutex)
        precondition(code == 0, "pthread_mutex_unlock: \(code)")
    }

    package func withLock<Result>(_ body: () -> Result) -> Result {
        lock()
        defer { unlock() }
        return body()
    }
}

package final class MonitorCondition: @unchecked Sendable {
    // @unchecked Sendable: the condition variable guards itself; the pointer never changes.
    private let condition: UnsafeMutablePointer<pthread_cond_t>

    package init() {
        condition = .allocate(capacity: 1)
        var attributes = pthread_condattr_t()
        pthread_condattr_init(&attributes)
        // Timeouts use the monotonic clock, so that setting the wall clock does not affect them.
        pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC)
        let code = pthread_cond_init(condition, &attributes)
        precondition(code == 0, "pthread_cond_init: \(code)")
        pthread_condattr_destroy(&attributes)
    }

    deinit {
        pthread_cond_destroy(condition)
        condition.deallocate()
    }

    /// Releases the monitor until woken and then reacquires it; the caller must recheck its condition.
    package func wait(_ monitor: Monitor) {
        let code = pthread_cond_wait(condition, monitor.mutex)
        precondition(code == 0, "pthread_cond_wait: \(code)")
    }

    /// Like `wait`, but returns at the latest at `end`, an absolute time on CLOCK_MONOTONIC.
    package func wait(_ monitor: Monitor, untilNanoseconds end: UInt64) {
        var time = timespec(
            tv_sec: Int(end / 1_000_000_000), tv_nsec: Int(end % 1_000_000_000))
        let code = pthread_cond_timedwait(condition, monitor.mutex, &time)
        precondition(code == 0 || code == ETIMEDOUT, "pthread_cond_timedwait: \(code)")
    }

    package func signal() {
        pthread_cond_signal(condition)
    }

    package func broadcast() {
        pthread_cond_broadcast(condition)
    }
}
