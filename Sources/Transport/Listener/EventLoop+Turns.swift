// EventLoop+Turns.swift: long work on an event loop lets the connections have their turn.
// Belongs here: when the next piece is done. Never here: how much one piece is.

package import NIOCore

extension NIOIsolatedEventLoop {
    /// Does something behind a look at the connections.
    ///
    /// NIO does all tasks that there are, and those that they add, before it looks at them again. Only a task that is
    /// due later lets it; and it is made so behind what this turn has added, which could take until then.
    package func executeAfterPendingIO(_ task: @escaping () -> Void) {
        execute { scheduleTask(in: .nanoseconds(Limits.turnPauseNanoseconds), task) }
    }
}
