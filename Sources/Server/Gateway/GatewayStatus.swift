// GatewayStatus.swift: maps gRPC statuses to HTTP responses.
// Belongs here: status codes and error bodies. Never here: when an error occurs (the services).
// Source: google.rpc.Code's HTTP mapping. Bodies combine the fields of etcd 3.4 and 3.5 ("error" with the text,
// "grpc_code" in streams) with those of 3.6 ("code", "message"), so that clients of each version can read them.

internal import Calls
internal import Formatting

enum GatewayStatus {
    static func http(_ code: GRPCCode) -> Int {
        switch code {
        case .ok: 200
        case .cancelled: 499
        case .invalidArgument, .failedPrecondition, .outOfRange: 400
        case .unauthenticated: 401
        case .permissionDenied: 403
        case .notFound: 404
        case .alreadyExists, .aborted: 409
        case .resourceExhausted: 429
        case .unimplemented: 501
        case .unavailable: 503
        case .deadlineExceeded: 504
        case .unknown, .internal, .dataLoss: 500
        }
    }

    /// The response body of a failed unary call.
    static func body(_ status: RPCStatus) -> [UInt8] {
        let text = JSONText.quoted(status.message)
        return Array(#"{"error":\#(text),"code":\#(status.code.rawValue),"message":\#(text)}"#.utf8)
    }

    /// Go's reason phrase for an HTTP status; Go has none for 499, so nginx's is used.
    private static func httpName(_ status: Int) -> String {
        switch status {
        case 200: "OK"
        case 400: "Bad Request"
        case 401: "Unauthorized"
        case 403: "Forbidden"
        case 404: "Not Found"
        case 409: "Conflict"
        case 429: "Too Many Requests"
        case 499: "Client Closed Request"
        case 501: "Not Implemented"
        case 503: "Service Unavailable"
        case 504: "Gateway Timeout"
        default: "Internal Server Error"
        }
    }

    /// The last line of a stream that failed.
    ///
    /// Some clients, such as lua-resty-etcd, fail if `http_status` is missing.
    static func line(_ status: RPCStatus) -> [UInt8] {
        let text = JSONText.quoted(status.message)
        let code = status.code.rawValue
        let httpCode = http(status.code)
        return Array(
            """
            {"error":{"grpc_code":\(code),"http_code":\(httpCode),"code":\(code),\
            "message":\(text),"http_status":"\(httpName(httpCode))"}}

            """.utf8)
    }
}
