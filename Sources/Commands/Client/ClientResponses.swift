// ClientResponses.swift: decodes the responses to a command's calls.
// Belongs here: messages and rows. Never here: connections and retries (ClusterClient.swift).

internal import Etcd
internal import Offline
internal import Transport

extension ClusterClient {
    /// Runs a query and buffers all its rows; for small results only.
    func rows(_ sql: String, isLocal: Bool) throws(CommandError) -> [[QueryValue]] {
        var width = 0
        var values = [QueryValue]()
        try stream(
            .query,
            QueryRequest.with {
                $0.sql = sql
                $0.isLocal = isLocal
            }
        ) {
            (part: QueryPart) in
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
        return try Self.decode(message)
    }

    static func decode<Response: WireDecodable>(_ message: [UInt8]) throws(ClientError) -> Response
    {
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
