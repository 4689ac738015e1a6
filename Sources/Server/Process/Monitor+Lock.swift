// Monitor+Lock.swift: a scoped form of a monitor's lock.
// Belongs here: locking around a closure. Never here: waiting for a condition.

internal import Storage

extension Monitor {
    func withLock<Result>(_ body: () -> Result) -> Result {
        lock()
        defer { unlock() }
        return body()
    }
}
