// InflightWindow.swift: the appends that were sent to a member and are not yet acknowledged.
// Belongs here: the window. Never here: what to send (RaftNode+Replication.swift).
// Source: thesis §10.2.1 (pipelining). Invariant: at most `appendsMax` records are held.

/// The append messages in flight to one member.
struct InflightWindow: Sendable {
    private struct Sent: Sendable {
        var through: LogIndex
        var bytes: Int
    }

    private var sent: [Sent] = []
    private(set) var byteCount = 0
    private let appendsMax: Int
    private let bytesMax: Int

    init(appendsMax: Int, bytesMax: Int) {
        self.appendsMax = appendsMax
        self.bytesMax = bytesMax
    }

    /// Whether a limit is reached; an empty window always accepts one message, however large.
    var isFull: Bool { sent.count >= appendsMax || byteCount >= bytesMax }

    var freeBytes: Int { max(0, bytesMax - byteCount) }

    mutating func add(through index: LogIndex, bytes: Int) {
        precondition(!isFull, "window is full: \(sent.count) messages, \(byteCount) bytes")
        sent.append(Sent(through: index, bytes: bytes))
        byteCount += bytes
    }

    /// Removes the messages that an acknowledgment through `index` covers.
    mutating func acknowledge(through index: LogIndex) {
        var covered = 0
        while covered < sent.count, sent[covered].through <= index {
            byteCount -= sent[covered].bytes
            covered += 1
        }
        sent.removeFirst(covered)
    }

    mutating func removeAll() {
        sent.removeAll(keepingCapacity: true)
        byteCount = 0
    }
}
