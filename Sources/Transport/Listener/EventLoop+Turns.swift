// EventLoop+Turns.swift: lets long work on an event loop yield to socket I/O.
// Belongs here: scheduling the next step of the work. Never here: the size of a step.

package import NIOCore

extension NIOIsolatedEventLoop {
    /// Runs a task after the event loop has polled its sockets.
    ///
    /// NIO runs all ready tasks, including those that they add, before it polls again, so the task needs a delay. The
    /// delay starts only after the tasks already queued, which could otherwise use it up.
    package func executeAfterPendingIO(_ task: @escaping () -> Void) {
        execute { scheduleTask(in: .nanoseconds(Limits.turnPauseNanoseconds), task) }
    }
}
