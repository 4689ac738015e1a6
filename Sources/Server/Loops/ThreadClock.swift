// ThreadClock.swift: the CPU time of one thread, which another thread can read.
// Belongs here: the clock. Never here: what a stalled one means (BlockageDetector.swift).

internal import Glibc

struct ThreadClock: Sendable {
    private let id: clockid_t

    /// The calling thread's clock; nil if the system has none.
    static var current: ThreadClock? {
        var id = clockid_t()
        return pthread_getcpuclockid(pthread_self(), &id) == 0 ? ThreadClock(id: id) : nil
    }

    /// Nil if the thread has exited.
    var nanoseconds: Int? {
        var time = timespec()
        return clock_gettime(id, &time) == 0 ? time.tv_sec * 1_000_000_000 + time.tv_nsec : nil
    }
}
