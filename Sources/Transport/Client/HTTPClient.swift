// HTTPClient.swift: one plain HTTP request and its answer, for commands and for a member that begins.
// Belongs here: HTTP/1.1 as a client. Never here: sockets and TLS (ClientSocket.swift), parsing
// (HTTPResponseReader.swift), what is asked.
// Source: RFC 9112. Each request has a connection of its own.

/// Asks a server and waits for the answer.
public enum HTTPClient {
    /// What a server answered.
    public struct Response: Sendable {
        /// The status code.
        public var status: Int
        /// The whole body.
        public var body: [UInt8]
        /// Names in lower case, and values.
        var headers: [(name: String, value: String)]

        /// The value of the first header of a name in lower case.
        package func header(_ name: String) -> String? {
            headers.first { $0.name == name }?.value
        }
    }

    /// As in etcd's discovery client.
    private static let redirectsMax = 10
    /// Bytes that are sent or read at once.
    private static let chunkBytes = 64 << 10

    /// Sends a request; blocks until its answer is complete.
    ///
    /// - Parameters:
    ///   - path: path and query, encoded.
    ///   - headers: those besides host, length and connection.
    ///   - proxy: who asks in the place of this process; nil for nobody.
    ///   - followsRedirects: whether the request is repeated where a redirect points; else the redirect is returned.
    ///   - timeoutsMax: how often nothing may come for `ClientSocket`'s patience: more than once where the server waits.
    ///   - bytesMax: the largest response; nil for a few MiB.
    ///   - shouldContinue: asked before each piece of the body, and whenever nothing comes; once it says no this throws.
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
            guard followsRedirects, HTTPDestination.redirectStatuses.contains(response.status) else {
                return response
            }
            destination = try destination.redirected(to: response.header("location") ?? "")
        }
        throw .protocolError(reason: "\(target.authority) redirects more than \(redirectsMax) times")
    }

    /// One request and its response, over a connection of their own.
    private static func exchange(
        with destination: HTTPDestination, _ method: String, body: [UInt8],
        through proxy: ClientTarget?, timeoutsMax: Int, reader: HTTPResponseReader, _ shouldContinue: () -> Bool
    ) throws(ClientError) -> Response {
        let (target, path) = (destination.target, destination.path)
        let socket = try ClientSocket(to: target, speaking: "http/1.1", through: proxy)
        // A proxy reads plain requests itself, and has to know where they go.
        let requestTarget = proxy != nil && target.tls == nil ? "http://\(target.authority)\(path)" : path
        var lines = ["\(method) \(requestTarget) HTTP/1.1", "Host: \(target.hostHeader)"]
        lines += destination.headers.map { "\($0.0): \($0.1)" }
        if target.tls == nil, let authorization = proxy?.proxyAuthorization {
            lines.append("Proxy-Authorization: \(authorization)")
        }
        lines += ["Content-Length: \(body.count)", "Connection: close", "", ""]
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: chunkBytes, alignment: 16)
        defer { buffer.deallocate() }
        // Who refuses a request may do so, and close, before all of it has come.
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
                    throw fault ?? .connection(reason: "\(target.authority) does not respond")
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

    /// Sends bytes a piece at a time.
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
