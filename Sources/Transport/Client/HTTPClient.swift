// HTTPClient.swift: blocking HTTP/1.1 requests, for command-line tools and member startup.
// Belongs here: requests that each use their own connection, and redirects. Never here: the exchange
// (HTTPConnection.swift), persistent connections (HTTPConnectionPool.swift).

import Calls

/// A blocking HTTP/1.1 client.
public enum HTTPClient {
    /// A request and its limits; the fields are described at `request`.
    package struct Request {
        let method: String
        let path: String
        let headers: [(String, String)]
        let body: [UInt8]
        let timeoutsMax: Int
        let bytesMax: Int?

        package init(
            method: String, path: String, headers: [(String, String)], body: [UInt8],
            timeoutsMax: Int, bytesMax: Int?
        ) {
            self.method = method
            self.path = path
            self.headers = headers
            self.body = body
            self.timeoutsMax = timeoutsMax
            self.bytesMax = bytesMax
        }
    }

    /// A complete HTTP response.
    public struct Response: Sendable {
        /// The status code.
        public var status: Int
        /// The whole body.
        public var body: [UInt8]
        /// Header names are in lowercase.
        var headers: [(name: String, value: String)]

        /// The value of the first header with this lowercase name.
        package func header(_ name: String) -> String? {
            headers.first { $0.name == name }?.value
        }
    }

    /// As in etcd's discovery client.
    private static let redirectsMax = 10

    /// Sends a request and blocks until the response is complete.
    ///
    /// - Parameters:
    ///   - path: the percent-encoded path and query.
    ///   - headers: all headers except Host, Content-Length and Connection.
    ///   - proxy: an HTTP proxy; nil to connect directly.
    ///   - followsRedirects: whether redirects are followed; otherwise the redirect response is returned.
    ///   - timeoutsMax: the number of socket read timeouts after which the request fails; raise it for long polls.
    ///   - bytesMax: the maximum response size; nil for 4 MiB.
    ///   - shouldContinue: called before each write and each read; returning false makes the request throw.
    public static func request(
        _ target: ClientTarget, _ method: String, _ path: String,
        headers: [(String, String)] = [], body: [UInt8] = [], through proxy: ClientTarget? = nil,
        followsRedirects: Bool = false, timeoutsMax: Int = 1, bytesMax: Int? = nil,
        shouldContinue: () -> Bool = { true }
    ) throws(ClientError) -> Response {
        var destination = HTTPDestination(target: target, path: path, headers: headers)
        for _ in 0...redirectsMax {
            let request = Request(
                method: method, path: destination.path, headers: destination.headers, body: body,
                timeoutsMax: timeoutsMax, bytesMax: bytesMax)
            let response = try HTTPConnection(to: destination.target, through: proxy)
                .exchange(request, shouldContinue)
            guard followsRedirects, HTTPDestination.redirectStatuses.contains(response.status)
            else {
                return response
            }
            destination = try destination.redirected(to: response.header("location") ?? "")
        }
        throw .protocolError(
            reason: "\(target.authority) redirects more than \(redirectsMax) times")
    }
}
