// TraceEvent.swift: the events and faults of a run, as traces list them and timelines draw them.
// Belongs here: plain values and their text. Never here: recording (World/Trace.swift), drawing (TimelinePage.swift).

package enum TraceKind: UInt8 {
    case started, ended, becameLeader, checkpoint, snapshotFetched, fault, healed
    case call, answer, phase, member, reported
    /// A message is sent: a Raft message in the simulator, a request or response in the testbed.
    case message
    /// The destination process receives a message.
    case arrived
    /// A message is held until its link is restored.
    case heldBack
    /// A message is dropped at random or by a full or broken link (`lost`), or by a fault on its type (`filtered`).
    case lost, filtered
    /// An event recorded by a test harness.
    case own
    /// A leader steps down while its process keeps running.
    case deposed
    /// A rule violation is detected.
    case broken
}

/// One line of the trace; Documentation/internals/Simulation.md explains `first` and `second` for each kind.
package struct TraceEvent {
    package let time: Moment
    package let kind: TraceKind
    /// The machine's index; -1 if the event concerns no machine.
    package let node: Int
    package let first: UInt64
    package let second: UInt64
    package let text: String
    /// The number that links a sent message to its outcome; 0 for other events.
    package let message: UInt32

    package init(
        time: Moment, kind: TraceKind, node: Int, first: UInt64, second: UInt64, text: String,
        message: UInt32
    ) {
        self.time = time
        self.kind = kind
        self.node = node
        self.first = first
        self.second = second
        self.text = text
        self.message = message
    }
}

/// The duration and affected machines of a fault.
package struct FaultBand {
    package let name: String
    package let machines: [Int]
    package let from: Moment
    package var to: Moment

    package init(name: String, machines: [Int], from: Moment, to: Moment) {
        self.name = name
        self.machines = machines
        self.from = from
        self.to = to
    }
}

extension TraceEvent {
    package var line: String { "\(time.seconds) \(content)" }

    /// The trace line without its timestamp.
    package var content: String {
        let machine = node < 0 ? "-" : "n\(node)"
        let number = message == 0 ? "" : " #\(message)"
        return "\(machine) \(kind) \(first) \(second) \(text)\(number)"
    }
}
