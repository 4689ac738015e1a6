// Network+Trace.swift: what becomes of the messages of the consensus core, for whoever reads the trace.
// Belongs here: the lines. Never here: what decides it (Network.swift), drawing (Report/).
// None of them is part of the hash, which has the bytes of every message and the time of every event: while nobody
// reads the trace they cost one look at a flag.

import Raft

extension Network {
    /// A message that does not even get onto its connection.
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

    /// What becomes of a message that was sent; other packets have no lines.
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
