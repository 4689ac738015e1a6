// ClientCall.swift: the properties of a call that metrics and the audit log use, for any transport.
// Belongs here: the protocol. Never here: its implementations (gRPC, the JSON gateway).

package import Calls

/// A call from an external client, which is timed and audited.
package protocol ClientCall: ServiceCall {
    /// When the call started, in nanoseconds of the monotonic clock.
    var startNanoseconds: Int64 { get }
    var remoteAddress: String { get }
    /// The common name of the client's certificate; nil if the client presented none.
    var certificateCommonName: String? { get }
    /// The calling user; nil until the name has been looked up.
    var user: String? { get set }
    /// The latest request message; empty unless it is being kept until the call finishes.
    var lastMessage: [UInt8] { get set }
    /// The encoded size of all messages received from the client.
    var receivedBytes: Int { get }
    /// The encoded size of all messages sent to the client.
    var sentBytes: Int { get }
    /// Nil while the call is in progress.
    var finalStatus: RPCStatus? { get }
}

extension ServiceCall {
    /// Whether this is an internal call that deletes the key of a canceled Lock or Campaign.
    ///
    /// Such a call must not be refused, because the leftover key would block the other waiters.
    var isCleanup: Bool { (self as? InnerCall)?.isAwaited == false }

    /// The client's address, for logging.
    var address: String {
        if let watch = self as? InnerWatch { return watch.outer.address }
        return (self as? InnerCall)?.remoteAddress ?? (self as? any ClientCall)?.remoteAddress ?? ""
    }

    /// The client's address without the port; empty if the call did not arrive over a connection.
    var host: String {
        let address = address
        guard let colon = address.lastIndex(of: ":") else { return address }
        return String(address[..<colon])
    }
}
