// IdleTimer.swift: detects that a connection has been idle for too long.
// Belongs here: a deadline that is cheap to move on every request. Never here: timeout values and their handling.

import NIOCore

/// A timer whose deadline can be extended without rescheduling its task; confined to its event loop.
final class IdleTimer {
    private let loop: LoopContext
    private var deadline = Int64.max
    private var timer: Scheduled<Void>?
    /// When `timer` fires; `max` if none is scheduled.
    private var due = Int64.max
    private var onTimeout: (() -> Void)?

    init(loop: LoopContext) {
        self.loop = loop
    }

    /// Calls `onTimeout` each time a deadline passes, until `stop`.
    func start(_ onTimeout: @escaping () -> Void) { self.onTimeout = onTimeout }

    /// Sets the deadline relative to now, replacing the previous one.
    func arm(nanoseconds: Int64) {
        deadline = loop.nowNanoseconds + nanoseconds
        guard deadline < due, onTimeout != nil else { return }
        timer?.cancel()
        scheduleCheck(at: deadline)
    }

    func disarm() { deadline = .max }

    func stop() {
        onTimeout = nil
        timer?.cancel()
    }

    private func scheduleCheck(at time: Int64) {
        due = time
        timer = loop.eventLoop.assumeIsolated().scheduleTask(
            deadline: .uptimeNanoseconds(UInt64(time))
        ) { [weak self] in self?.checkDeadline() }
    }

    private func checkDeadline() {
        due = .max
        guard deadline != .max else { return }
        guard loop.nowNanoseconds >= deadline else { return scheduleCheck(at: deadline) }
        deadline = .max
        onTimeout?()
    }
}
