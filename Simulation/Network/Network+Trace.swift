// Network+Trace.swift: trace lines for the delivery and loss of Raft messages.
// Belongs here: the lines. Never here: delivery (Network.swift), rendering (Report/).
// These lines are not part of the trace hash, which already covers every message's bytes and every event's time. With
// tracing off, they cost one flag check.

import Raft

extension Network {
    /// Traces a message that was dropped before it was sent.
    @inline(__always)
    func traceUnsent(
        _ message: Message, _ kind: TraceKind, _ from: Int, _ to: Int, _ reason: String
    ) {
        guard world.trace.isRead else { return }
        world.trace.add(
            TraceEvent(
                time: world.now, kind: kind, node: from, first: UInt64(to), second: 0,
                text: "to n\(to) \(message.body.traceName): \(reason)", message: 0))
    }

    /// Traces the outcome of a sent Raft message; other packets are not traced.
    @inline(__always)
    func traceOutcome(of packet: Packet, _ kind: TraceKind, _ from: Int, _ to: Int) {
        guard world.trace.isRead, case .raft(let bytes, let number) = packet else { return }
        let hasArrived = kind == .arrived
        world.trace.add(
            TraceEvent(
                time: world.now, kind: kind, node: hasArrived ? to : from,
                first: UInt64(hasArrived ? from : to), second: UInt64(bytes.count),
                text: hasArrived ? "from n\(from)" : "to n\(to)", message: number))
    }
}
