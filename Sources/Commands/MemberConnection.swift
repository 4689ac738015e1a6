// MemberConnection.swift: calls of a command to one member, which is chosen again after a failure.
// Belongs here: connecting, logging in, and decoding responses. Never here: flags (EndpointFlags.swift), what is asked.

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
    /// Of the last login; empty for none.
    private(set) var token: String

    /// The socket of the call that Ctrl-C cancels; -1 if there is none, or it has been canceled.
    private static let cancelable = Atomic<Int32>(-1)
    private var isCancelable = false

    /// - Parameters:
    ///   - timeout: of each call, in milliseconds.
    ///   - token: of an earlier login, which spares another.
    init(_ endpoints: EndpointFlags, timeout: Int = 10_000, token: String = "") {
        (self.endpoints, self.timeout, self.token) = (endpoints, timeout, token)
    }

    /// From now on, Ctrl-C cancels this connection's call instead of ending the process.
    func cancelCallsOnInterrupt() {
        isCancelable = true
        // A signal handler must not be the first to touch it.
        Self.cancelable.store(-1, ordering: .relaxed)
        signal(SIGINT) { _ in
            shutdown(MemberConnection.cancelable.exchange(-1, ordering: .relaxed), Int32(SHUT_RDWR))
        }
    }

    /// Makes a call, and hands over each message of its response.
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
                    method.path, request.encoded(), token: currentToken, timeoutMilliseconds: timeout)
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

    /// Makes a call that has one response.
    func call<Response: WireDecodable>(
        _ method: Method, _ request: some WireMessage
    ) throws(CommandError) -> Response {
        var response = Response.empty
        try call(method, request) { (message) throws(WireError) in
            response = try Response(decoding: message)
        }
        return response
    }

    /// All rows of a query that has few.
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
    /// Makes a call that has one response.
    func call<Response: WireDecodable>(
        _ method: Method, _ request: [UInt8], token: String = "", timeoutMilliseconds: Int? = nil
    ) throws(ClientError) -> Response {
        try begin(method.path, request, token: token, timeoutMilliseconds: timeoutMilliseconds)
        return try response(to: method)
    }

    /// Waits for the one response of the call that was begun.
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
    /// A text, on one line; nil for other values.
    var plainText: String? {
        if case .text(let bytes) = self { RowText.readable(bytes, keepsLines: false) } else { nil }
    }

    /// A number; 0 for other values.
    var number: Double {
        switch self {
        case .integer(let value): Double(value)
        case .real(let value): value
        case .null, .text, .blob: 0
        }
    }
}
