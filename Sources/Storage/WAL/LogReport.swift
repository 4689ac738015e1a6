// LogReport.swift: the results of the writes submitted to a log.
// Belongs here: the kinds of result. Never here: the writing (LogStore), its threads (LogWriter.swift).

package enum LogReport: Equatable, Sendable {
    /// Everything up to this ticket is durable.
    case saved(through: LogTicket)
    /// Disk space or file descriptors ran out; nothing is lost, and `LogStore.retry` triggers another attempt.
    case full(DiskError)
    /// The log has failed permanently; no further reports follow.
    case failed(StorageError)
}
