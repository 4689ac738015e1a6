// LogLimits.swift: how much one log line may hold.
// Belongs here: the bounds of logging with their reasons.

/// Bounds of the log.
enum LogLimits {
    /// The greatest text of one message or value, in bytes; what is longer is cut and marked.
    ///
    /// A line holds a message and a handful of values, so it stays below the 64 KiB of a pipe.
    static let textBytesMax = 8 << 10
    /// The most fields of one line.
    static let fieldsMax = 32
    /// Lines that wait for one output, in bytes; at some 250 bytes a line these are 4000.
    static let waitingBytesMax = 1 << 20
    /// How long a log may take for its last lines when the process ends.
    ///
    /// A reader that works needs milliseconds; one that hangs must not keep the process.
    static let flushTimeoutNanoseconds: UInt64 = 2_000_000_000
}
