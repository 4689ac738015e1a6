// LogLimits.swift: size and time limits of logging.
// Belongs here: the bounds of logging with their reasons.

enum LogLimits {
    /// Maximum bytes of one message or value; longer text is truncated and marked.
    ///
    /// A typical line holds a message and a handful of values, and so stays below the 64 KiB of a pipe.
    static let textBytesMax = 8 << 10
    static let fieldsMax = 32
    /// Buffer size per output: about 4,000 lines of 250 bytes.
    static let waitingBytesMax = 1 << 20
    /// How long to wait for buffered lines at exit.
    ///
    /// A healthy reader needs milliseconds; a hung reader must not prevent the process from exiting.
    static let flushTimeoutNanoseconds: UInt64 = 2_000_000_000
}
