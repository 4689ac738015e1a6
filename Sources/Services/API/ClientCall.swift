// ClientCall.swift: what is measured and noted of a call, whoever carries it.
// Belongs here: the list. Never here: carriers (gRPC, the JSON gateway).

package import Calls

/// A call of a client, whose time is measured and which the audit log tells of.
package protocol ClientCall: ServiceCall {
    /// When it began, in nanoseconds of the monotonic clock.
    var startNanoseconds: Int64 { get }
    /// Where the client is.
    var remoteAddress: String { get }
    /// The common name of the client's certificate, if it showed one.
    var certificateCommonName: String? { get }
    /// The user who made it, once somebody asked.
    var user: String? { get set }
    /// The last message that is remembered until the call ends.
    var lastMessage: [UInt8] { get set }
    /// Bytes of messages that came from the client, in their wire form.
    var receivedBytes: Int { get }
    /// Bytes of messages for the client, in their wire form.
    var sentBytes: Int { get }
    /// How the call ended; nil before its end is decided.
    var finalStatus: RPCStatus? { get }
}

extension ServiceCall {
    /// Whether it removes the key of a canceled lock or campaign, which would block others if it were refused.
    var isCleanup: Bool { (self as? InnerCall)?.isAwaited == false }

    /// Where its client is, for the log.
    var address: String {
        if let watch = self as? InnerWatch { return watch.outer.address }
        return (self as? InnerCall)?.remoteAddress ?? (self as? any ClientCall)?.remoteAddress ?? ""
    }

    /// Where its client is, without the port; empty for one that no client made over a connection.
    var host: String {
        let address = address
        guard let colon = address.lastIndex(of: ":") else { return address }
        return String(address[..<colon])
    }
}
