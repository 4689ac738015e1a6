// Call.swift: a client's call as the proxy sees it, the same for gRPC and for the JSON gateway.
// Belongs here: the record and its steps. Never here: framing (GRPCObserver.swift, GatewayObserver.swift).

import Calls
import Etcd
import SimulationShared

final class Call {
    enum Ending: Equatable {
        /// The server finished the call.
        case status(RPCStatus)
        /// The client canceled the call, or closed the connection.
        case canceled
        /// The connection or the stream broke.
        case broken
    }

    let method: Method
    let connection: Connection
    /// Whether the call must fail if its member has no leader.
    let requiresLeader: Bool
    let began = Moment.now
    /// The latest request message.
    var request: [UInt8] = [] {
        didSet { txn = TxnRequest(method, request) }
    }
    /// The request as a transaction, if it reads or writes keys.
    private(set) var txn: TxnRequest?
    /// When the oldest request without a response was sent.
    var waitingSince: Moment?

    var client: Client { connection.client }

    init(_ method: Method, on connection: Connection, requiresLeader: Bool) {
        self.method = method
        self.connection = connection
        self.requiresLeader = requiresLeader
    }
}

/// One step of a call; messages are encoded as protobuf.
enum Observation {
    case request(Call, [UInt8])
    case response(Call, [UInt8])
    case ended(Call, Call.Ending)

    var call: Call {
        switch self {
        case .request(let call, _), .response(let call, _), .ended(let call, _): call
        }
    }
}

/// Bytes from a member, with the observations to report once they are delivered to the client.
struct Segment {
    let bytes: [UInt8]
    var call: Call?
    var observations: [Observation] = []
    /// Whether later segments of other calls may be delivered first.
    var canBeOvertaken = false
}

/// Decodes the calls in a connection's bytes; bytes that cannot be decoded are forwarded without observations.
protocol Observer: AnyObject {
    func readFromClient(_ bytes: [UInt8], on connection: Connection) -> [Observation]
    func readFromMember(_ bytes: [UInt8]) -> [Segment]
}

/// Larger messages are not observed.
let observedBytesMax = 256 << 20
