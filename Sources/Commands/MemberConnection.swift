// MemberConnection.swift: a command's connection to one member, which reconnects after a failure.
// Belongs here: connecting, logging in, and decoding responses. Never here: flags (EndpointFlags.swift).

internal import Etcd
internal import Glibc
internal import Offline
internal import Synchronization
internal import Transport

/// A connection that is opened at its first use; confined to one thread.
final class MemberConnection {
    let endpoints: EndpointFlags
    private let timeout: Int
    private var client: GRPCClient?
    /// The auth token of the last login; empty if there is none.
    private(set) var token: String

    /// The socket of the call that Ctrl-C cancels; -1 if there is none, or it has been canceled.
    private static let cancelable = Atomic<Int32>(-1)
    private var isCancelable = false

    /// - Parameters:
    ///   - timeout: the timeout of each call, in milliseconds.
    ///   - token: the auth token of an earlier login, which avoids logging in again.
    init(_ endpoints: EndpointFlags, timeout: Int = 10_000, token: String = "") {
        (self.endpoints, self.timeout, self.token) = (endpoints, timeout, token)
    }

    /// From now on, Ctrl-C cancels this connection's call instead of ending the process.
    func cancelCallsOnInterrupt() {
        isCancelable = true
        // Initialize the static now, because lazy initialization is unsafe in a signal handler.
        Self.cancelable.store(-1, ordering: .relaxed)
        signal(SIGINT) { _ in
            shutdown(MemberConnection.cancelable.exchange(-1, ordering: .relaxed), Int32(SHUT_RDWR))
        }
    }

    /// Lets Ctrl-C cancel the call of another client while `body` runs, if `cancelCallsOnInterrupt` is in effect.
    static func cancelingOnInterrupt<Result>(
        _ client: GRPCClient, _ body: () throws(CommandError) -> Result
    ) throws(CommandError) -> Result {
        cancelable.store(client.descriptor, ordering: .relaxed)
        defer { withExtendedLifetime(client) { cancelable.store(-1, ordering: .relaxed) } }
        do throws(CommandError) {
            return try body()
        } catch {
            throw cancelable.load(ordering: .relaxed) < 0 ? .refused("canceled") : error
        }
    }

    /// Makes a call, and passes each response message to `body`.
    func call(
        _ method: Method, _ request: some WireMessage, _ body: ([UInt8]) throws(WireError) -> Void
    ) throws(CommandError) {
        let (activeClient, currentToken) =
            if let kept = client.take() { (kept, token) } else {
                try endpoints.connect(token: token)
            }
        token = ""
        if isCancelable { Self.cancelable.store(activeClient.descriptor, ordering: .relaxed) }
        var failure: CommandError?
        do throws(CommandError) {
            try EndpointFlags.withClientErrors { () throws(ClientError) in
                try activeClient.begin(
                    method.path, request.encoded(), token: currentToken,
                    timeoutMilliseconds: timeout)
                while let message = try activeClient.next() {
                    do throws(WireError) {
                        try body(message)
                    } catch {
                        throw .protocolError(reason: "the response cannot be read: \(error)")
                    }
                }
            }
        } catch {
            failure = error
        }
        let wasCanceled = isCancelable && Self.cancelable.exchange(-1, ordering: .relaxed) < 0
        withExtendedLifetime(activeClient) {}
        if let failure { throw wasCanceled ? .refused("canceled") : failure }
        guard !wasCanceled else { return }
        (client, token) = (activeClient, currentToken)
    }

    func call<Response: WireDecodable>(
        _ method: Method, _ request: some WireMessage
    ) throws(CommandError) -> Response {
        var response = Response.empty
        try call(method, request) { (message) throws(WireError) in
            response = try Response(decoding: message)
        }
        return response
    }

    /// Runs a query and buffers all its rows; for small results only.
    func rows(_ sql: String, isLocal: Bool) throws(CommandError) -> [[QueryValue]] {
        var (width, values) = (0, [QueryValue]())
        try call(.query, QueryRequest.with { ($0.sql, $0.isLocal) = (sql, isLocal) }) {
            (message) throws(WireError) in
            let part = try QueryPart(decoding: message)
            width = max(width, part.columns.count)
            values += part.values
        }
        guard width > 0 else { return [] }
        return stride(from: 0, through: values.count - width, by: width).map {
            Array(values[$0..<$0 + width])
        }
    }
}

extension GRPCClient {
    func call<Response: WireDecodable>(
        _ method: Method, _ request: [UInt8], token: String = "", timeoutMilliseconds: Int? = nil
    ) throws(ClientError) -> Response {
        try begin(method.path, request, token: token, timeoutMilliseconds: timeoutMilliseconds)
        return try response(to: method)
    }

    /// Waits for the single response of the call started with `begin`.
    func response<Response: WireDecodable>(to method: Method) throws(ClientError) -> Response {
        guard let message = try next(), try next() == nil else {
            throw .protocolError(reason: "there is not exactly one response to \(method.path)")
        }
        do throws(WireError) {
            return try Response(decoding: message)
        } catch {
            throw .protocolError(reason: "the response cannot be read: \(error)")
        }
    }
}

extension QueryValue {
    /// A text value as one printable line; nil for other types.
    var plainText: String? {
        if case .text(let bytes) = self { RowText.readable(bytes, keepsLines: false) } else { nil }
    }

    /// The numeric value; 0 for other types.
    var number: Double {
        switch self {
        case .integer(let value): Double(value)
        case .real(let value): value
        case .null, .text, .blob: 0
        }
    }
}
