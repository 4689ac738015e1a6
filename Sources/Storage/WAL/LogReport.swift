// LogReport.swift: what became of the work that a log was given.
// Belongs here: the kinds. Never here: the work (LogStore), the threads that do it (LogWriter.swift).

/// What whoever writes a log tells its owner.
package enum LogReport: Equatable, Sendable {
    /// Everything up to this ticket is durable.
    case saved(through: LogTicket)
    /// There is no space, or no file descriptor; nothing is lost, and `LogStore.retry` makes it try again.
    case full(DiskError)
    /// The log is shut, and this is the last report.
    case failed(StorageError)
}
