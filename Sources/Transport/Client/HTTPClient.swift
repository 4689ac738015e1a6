// HTTPClient.swift: blocking HTTP/1.1 requests, for command-line tools and member startup.
// Belongs here: sending requests. Never here: sockets and TLS (ClientSocket.swift), parsing (HTTPResponseReader.swift).
// Source: RFC 9112. Each request uses its own connection.

import Calls

/// A blocking HTTP/1.1 client.
public enum HTTPClient {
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
    private static let chunkBytes = 64 << 10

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
            let response = try exchange(
                with: destination, method, body: body, through: proxy, timeoutsMax: timeoutsMax,
                reader: HTTPResponseReader(method: method, bytesMax: bytesMax), shouldContinue)
            guard followsRedirects, HTTPDestination.redirectStatuses.contains(response.status)
            else {
                return response
            }
            destination = try destination.redirected(to: response.header("location") ?? "")
        }
        throw .protocolError(
            reason: "\(target.authority) redirects more than \(redirectsMax) times")
    }

    /// Performs one request on a new connection.
    private static func exchange(
        with destination: HTTPDestination, _ method: String, body: [UInt8],
        through proxy: ClientTarget?, timeoutsMax: Int, reader: HTTPResponseReader,
        _ shouldContinue: () -> Bool
    ) throws(ClientError) -> Response {
        let (target, path) = (destination.target, destination.path)
        let socket = try ClientSocket(to: target, speaking: "http/1.1", through: proxy)
        // Without a TLS tunnel, a proxy needs the absolute URL to route the request.
        let requestTarget =
            proxy != nil && target.tls == nil ? "http://\(target.authority)\(path)" : path
        var lines = ["\(method) \(requestTarget) HTTP/1.1", "Host: \(target.hostHeader)"]
        lines += destination.headers.map { "\($0.0): \($0.1)" }
        if target.tls == nil, let authorization = proxy?.proxyAuthorization {
            lines.append("Proxy-Authorization: \(authorization)")
        }
        lines += ["Content-Length: \(body.count)", "Connection: close", "", ""]
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: chunkBytes, alignment: 16)
        defer { buffer.deallocate() }
        // A server may respond and close before reading the whole request, so try to read even if sending fails.
        var fault: ClientError?
        do throws(ClientError) {
            for part in [Array(lines.joined(separator: "\r\n").utf8), body] {
                try send(part, over: socket, by: buffer, shouldContinue)
            }
        } catch {
            fault = error
        }
        var timeouts = 0
        while true {
            guard shouldContinue() else { throw .connection(reason: "given up") }
            let count: Int?
            do throws(ClientError) {
                count = try socket.read(into: buffer)
            } catch {
                throw fault ?? error
            }
            guard let count else {
                timeouts += 1
                guard timeouts < (fault == nil ? timeoutsMax : 1) else {
                    throw fault
                        ?? .connection(
                            reason: "\(target.authority) does not respond", fault: .timedOut)
                }
                continue
            }
            guard count > 0 else {
                if let fault, !reader.hasBegun { throw fault }
                return try reader.end()
            }
            let bytes = UnsafeRawBufferPointer(rebasing: buffer[..<count])
            if let response = try reader.read(bytes) { return response }
        }
    }

    private static func send(
        _ bytes: [UInt8], over socket: ClientSocket, by buffer: UnsafeMutableRawBufferPointer,
        _ shouldContinue: () -> Bool
    ) throws(ClientError) {
        var rest = bytes[...]
        while !rest.isEmpty {
            guard shouldContinue() else { throw .connection(reason: "given up") }
            let chunk = rest.prefix(buffer.count)
            buffer.copyBytes(from: chunk)
            try socket.write(UnsafeRawBufferPointer(rebasing: buffer[..<chunk.count]))
            rest = rest.dropFirst(chunk.count)
        }
    }
}
