// Link.swift: one connection that a member dials and another accepts, as TCP would carry it.
// Belongs here: the connection's state. Never here: delays and faults (Network.swift).
// Invariant: what one end sends arrives in order, or the connection breaks and both ends learn of it in time;
// single messages of the core lose their place where a scenario says so (`network reorder`).

import Calls

/// What travels on a connection.
enum Packet {
    /// A message of the consensus core, with its number in the trace.
    case raft([UInt8], number: UInt32)
    /// Requests for the leader.
    case requests([UInt8])
    /// What became of such requests.
    case responses([UInt8])

    /// As it travels.
    var bytes: [UInt8] {
        switch self {
        case .raft(let bytes, _), .requests(let bytes), .responses(let bytes): bytes
        }
    }
}

/// The purpose of a connection.
enum LinkChannel: UInt8, CaseIterable {
    case log, forward
}

/// One connection.
final class Link {
    let dialer: Int
    let acceptor: Int
    let channel: LinkChannel
    var isUp = false
    /// The process that accepted it, and its member: the machine may run others by the time it breaks.
    var accepted = (process: 0, member: UInt64(0))
    /// Whether that process refuses requests of other terms, which the first release does not.
    var checksTerm = false
    /// How the dialer introduced itself.
    var hello: PeerHello?
    /// Where the dialer looks for the acceptor.
    var urls: [String] = []
    /// Counts the connections that this link had: what belongs to an older one is void.
    var epoch: UInt32 = 0
    /// The member still wants the connection.
    var isWanted = false
    var isDialing = false
    /// Attempts to connect so far, and when the last one begins, or began.
    var attempts = (count: 0, last: Moment.zero)
    /// Attempts that failed since the last connection.
    var failures: UInt64 = 0
    /// The arrival of the newest packet, by direction: to the acceptor, and back.
    var arrivals = (outbound: Moment.zero, inbound: Moment.zero)
    /// Packets that a blocked way holds back, by direction.
    var heldOutbound: [Packet] = []
    var heldInbound: [Packet] = []
    /// Packets under way, both directions.
    var inFlight = 0

    init(dialer: Int, acceptor: Int, channel: LinkChannel) {
        self.dialer = dialer
        self.acceptor = acceptor
        self.channel = channel
    }
}
