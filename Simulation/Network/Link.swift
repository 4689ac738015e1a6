// Link.swift: a simulated TCP connection that one member dials and another accepts.
// Belongs here: the connection's state. Never here: delays and faults (Network.swift).
// Invariant: packets arrive in order, or the connection breaks and both ends eventually notice. Raft messages are the
// exception: the network can drop or duplicate them, and reorders them if the scenario sets `network reorder`.

import Calls

enum Packet {
    /// A Raft message, with its number in the trace.
    case raft([UInt8], number: UInt32)
    /// Requests forwarded to the leader.
    case requests([UInt8])
    /// Responses to forwarded requests.
    case responses([UInt8])
    case beacon([UInt8])

    var bytes: [UInt8] {
        switch self {
        case .raft(let bytes, _), .requests(let bytes), .responses(let bytes), .beacon(let bytes):
            bytes
        }
    }
}

/// What a connection carries: Raft messages (`log`) or forwarded requests.
enum LinkChannel: UInt8, CaseIterable {
    case log, forward
}

final class Link {
    let dialer: Int
    let acceptor: Int
    let channel: LinkChannel
    var isUp = false
    /// The accepting process and its member ID; the machine may run another process by the time the link breaks.
    var accepted = (process: 0, member: UInt64(0))
    /// Whether the acceptor rejects requests forwarded in another term; false if it simulates Martlet's first release.
    var checksTerm = false
    /// The dialer's handshake message.
    var hello: PeerHello?
    /// The acceptor's peer URLs, as known to the dialer.
    var urls: [String] = []
    /// Incremented on each connect and disconnect, to invalidate packets and timers of older connections.
    var epoch: UInt32 = 0
    /// Whether the dialer should keep the link connected.
    var isWanted = false
    var isDialing = false
    /// The number of dial attempts, and the start time of the latest, which may be in the future.
    var attempts = (count: 0, last: Moment.zero)
    /// Failed attempts since the last connection, capped at 6; determines the backoff.
    var failures: UInt64 = 0
    /// The arrival time of the newest packet in each direction; outbound is from dialer to acceptor.
    var arrivals = (outbound: Moment.zero, inbound: Moment.zero)
    /// Packets held back by a partition, per direction.
    var heldOutbound: [Packet] = []
    var heldInbound: [Packet] = []
    /// Packets in flight in both directions.
    var inFlight = 0

    init(dialer: Int, acceptor: Int, channel: LinkChannel) {
        self.dialer = dialer
        self.acceptor = acceptor
        self.channel = channel
    }
}
