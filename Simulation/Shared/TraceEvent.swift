// TraceEvent.swift: the events and faults of a run, as traces list them and timelines draw them.
// Belongs here: plain values and their text. Never here: recording (World/Trace.swift), drawing (TimelinePage.swift).

/// What a line of the trace can be about.
package enum TraceKind: UInt8 {
    case started, ended, becameLeader, checkpoint, snapshotFetched, fault, healed
    case call, answer, phase, member, reported
    /// A message of the consensus core is sent.
    case message
    /// The process that a message is for takes it.
    case arrived
    /// A message waits until its way is open again.
    case heldBack
    /// A message is gone: by chance, for want of a connection or with it; or a fault stops its kind.
    case lost, filtered
    /// What a harness notes.
    case own
    /// A member no longer leads, though it still runs.
    case deposed
    /// A rule was found broken.
    case broken
}

/// One line of the trace; Documentation/Simulation.md explains the numbers of each kind.
package struct TraceEvent {
    package let time: Moment
    package let kind: TraceKind
    /// The machine; -1 if it is about none.
    package let node: Int
    package let first: UInt64
    package let second: UInt64
    package let text: String
    /// Tells a message that was sent, with what becomes of it, from all others; 0 in other lines.
    package let message: UInt32

    package init(
        time: Moment, kind: TraceKind, node: Int, first: UInt64, second: UInt64, text: String,
        message: UInt32
    ) {
        (self.time, self.kind, self.node) = (time, kind, node)
        (self.first, self.second, self.text, self.message) = (first, second, text, message)
    }
}

/// A fault while it lasts.
package struct FaultBand {
    package let name: String
    package let machines: [Int]
    package let from: Moment
    package var to: Moment

    package init(name: String, machines: [Int], from: Moment, to: Moment) {
        (self.name, self.machines, self.from, self.to) = (name, machines, from, to)
    }
}

extension TraceEvent {
    /// The line as text.
    package var line: String { "\(time.seconds) \(content)" }

    /// The line without its time.
    package var content: String {
        let machine = node < 0 ? "-" : "n\(node)"
        let number = message == 0 ? "" : " #\(message)"
        return "\(machine) \(kind) \(first) \(second) \(text)\(number)"
    }
}
