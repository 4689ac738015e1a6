// IdleTimer.swift: tells when nothing has come of a connection for too long.
// Belongs here: a deadline that each request moves, at no cost. Never here: how long, and what happens then.

import NIOCore

/// One timer for many waits: it looks at the deadline when the first was due, and goes on from there; confined to its
/// event loop.
final class IdleTimer {
    private let loop: LoopContext
    private var deadline = Int64.max
    private var timer: Scheduled<Void>?
    /// When that fires; `max` while none runs.
    private var due = Int64.max
    private var onTimeout: (() -> Void)?

    init(loop: LoopContext) {
        self.loop = loop
    }

    /// Calls `onTimeout` each time that a wait has lasted too long, until `stop`.
    func start(_ onTimeout: @escaping () -> Void) { self.onTimeout = onTimeout }

    /// Begins a wait, in the place of the one before.
    func arm(nanoseconds: Int64) {
        deadline = loop.nowNanoseconds + nanoseconds
        guard deadline < due, onTimeout != nil else { return }
        timer?.cancel()
        scheduleCheck(at: deadline)
    }

    /// Ends the wait.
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
