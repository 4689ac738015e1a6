// HTTPConnection.swift: exchanges HTTP/1.1 requests and responses over one blocking socket.
// Belongs here: writing a request, and waiting for its response. Never here: sockets and TLS (ClientSocket.swift),
// parsing (HTTPResponseReader.swift), reuse (HTTPConnectionPool.swift).
// Source: RFC 9112.

import Calls
import NIOCore

/// A connection with one request in flight at most; used by one thread at a time.
final class HTTPConnection {
    static let protocolName = "http/1.1"
    private static let chunkBytes = 64 << 10

    private let target: ClientTarget
    private let proxy: ClientTarget?
    private let isPersistent: Bool
    private let socket: ClientSocket
    /// Whether the last exchange has left both sides ready for another one.
    private(set) var isReusable = false

    /// - Parameter context: nil to load the target's TLS files.
    init(
        to target: ClientTarget, through proxy: ClientTarget?, context: TLSContext? = nil,
        isPersistent: Bool = false
    ) throws(ClientError) {
        self.target = target
        self.proxy = proxy
        self.isPersistent = isPersistent
        socket = try ClientSocket(
            to: target, speaking: Self.protocolName, through: proxy, context: context)
    }

    /// Between exchanges, whether the server has closed the connection or has sent bytes that nobody requested.
    var hasInput: Bool { socket.waitForInput(milliseconds: 0) }

    /// Sends a request and blocks until the response is complete.
    ///
    /// - Parameter wait: if the response has not begun by then, the request fails with the fault `stalled`.
    func exchange(
        _ request: HTTPClient.Request, firstByteWithin wait: TimeAmount? = nil,
        _ shouldContinue: () -> Bool
    ) throws(ClientError) -> HTTPClient.Response {
        isReusable = false
        let buffer = UnsafeMutableRawBufferPointer.allocate(
            byteCount: Self.chunkBytes, alignment: 16)
        defer { buffer.deallocate() }
        // A server may respond and close before reading the whole request, so try to read even if sending fails.
        var fault: ClientError?
        do throws(ClientError) {
            for part in [head(of: request), request.body] {
                try send(part, by: buffer, shouldContinue)
            }
        } catch {
            fault = error
        }
        if let wait, fault == nil, !socket.waitForInput(milliseconds: wait.nanoseconds / 1_000_000)
        {
            throw unresponsive(.stalled)
        }
        let reader = HTTPResponseReader(method: request.method, bytesMax: request.bytesMax)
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
                guard timeouts < (fault == nil ? request.timeoutsMax : 1) else {
                    throw fault ?? unresponsive(.timedOut)
                }
                continue
            }
            guard count > 0 else {
                if let fault, !reader.hasBegun { throw fault }
                return try reader.end()
            }
            let bytes = UnsafeRawBufferPointer(rebasing: buffer[..<count])
            guard let response = try reader.read(bytes) else { continue }
            // A server that refuses a request may leave its body unread.
            let isConsumed = fault == nil && (request.body.isEmpty || response.status < 300)
            isReusable = isPersistent && isConsumed && reader.allowsReuse
            return response
        }
    }

    private func unresponsive(_ fault: ConnectionFault) -> ClientError {
        .connection(reason: "\(target.authority) does not respond", fault: fault)
    }

    private func head(of request: HTTPClient.Request) -> [UInt8] {
        // Without a TLS tunnel, a proxy needs the absolute URL to route the request.
        let origin = proxy != nil && target.tls == nil ? "http://\(target.authority)" : ""
        var lines = [
            "\(request.method) \(origin)\(request.path) HTTP/1.1", "Host: \(target.hostHeader)",
        ]
        lines += request.headers.map { "\($0.0): \($0.1)" }
        if target.tls == nil, let authorization = proxy?.proxyAuthorization {
            lines.append("Proxy-Authorization: \(authorization)")
        }
        lines.append("Content-Length: \(request.body.count)")
        if !isPersistent { lines.append("Connection: close") }
        lines += ["", ""]
        return Array(lines.joined(separator: "\r\n").utf8)
    }

    private func send(
        _ bytes: [UInt8], by buffer: UnsafeMutableRawBufferPointer, _ shouldContinue: () -> Bool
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
