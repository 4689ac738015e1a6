// ReadMeter.swift: measures how fast a connection's client reads large responses.
// Belongs here: that measurement. Never here: what a client may receive (MemoryAccount.swift).
// Source: MemoryBudget.md, "Pacing".

/// How soon a client is expected to free the memory of its next response.
package enum ReadSpeed: Sendable {
    /// It has read its last backlog quickly.
    case fast
    /// It has not had a backlog yet.
    case unknown
    /// It has a backlog, or took long to read the last one.
    case slow
}

/// Times the backlogs of a connection: the periods in which more than a small response is unread.
package struct ReadMeter {
    package private(set) var speed = ReadSpeed.unknown
    /// The time by which a fast client has read the current backlog; nil without a backlog.
    private var deadline: Int64?
    private var unreadBytes = 0

    /// A fast client reads 1 MB/s, after an allowance for round trips and scheduling.
    private static let nanosecondsPerByte: Int64 = 1_000
    private static let allowanceNanoseconds: Int64 = 250_000_000

    package init() {}

    /// Records the connection's unread bytes; reads the clock only when a backlog begins or ends.
    package mutating func record(unread bytes: Int, at now: @autoclosure () -> Int64) {
        if bytes > ClientMemory.smallBytesMax {
            let added = Int64(max(0, bytes - unreadBytes)) * Self.nanosecondsPerByte
            deadline = (deadline ?? now() + Self.allowanceNanoseconds) + added
            speed = .slow
        } else if let end = deadline {
            speed = now() <= end ? .fast : .slow
            deadline = nil
        }
        unreadBytes = bytes
    }
}
