// HTTPResponseReader.swift: collects one HTTP/1 response from the bytes of a blocking socket.
// Belongs here: driving NIO's parser, skipping interim responses. Never here: sockets, redirects (HTTPClient.swift).
// Source: RFC 9110 section 15.2. NIO's parser runs only in a channel pipeline; an embedded one needs no thread.

internal import Formatting
import NIOCore
import NIOEmbedded
import NIOHTTP1

/// Reads the response to one request; confined to one thread.
final class HTTPResponseReader {
    /// The default limit, larger than any member list.
    static let bytesMax = 4 << 20

    private let method: HTTPMethod
    private let bytesMax: Int
    /// Holds the parser of the current message; nil between messages.
    private var channel: EmbeddedChannel?
    private var response: HTTPClient.Response?
    private var byteCount = 0
    private var isKeepAlive = false
    /// Whether the response is complete, no bytes followed it, and the server keeps the connection open.
    private(set) var allowsReuse = false

    /// - Parameter method: the request's method; responses to HEAD and CONNECT have no body.
    init(method: String, bytesMax: Int? = nil) {
        self.bytesMax = bytesMax ?? Self.bytesMax
        self.method = HTTPMethod(rawValue: method)
    }

    deinit { closeChannel() }

    var hasBegun: Bool { byteCount > 0 }

    /// Parses more bytes; returns the final response once it is complete.
    func read(_ bytes: UnsafeRawBufferPointer) throws(ClientError) -> HTTPClient.Response? {
        byteCount += bytes.count
        guard byteCount <= bytesMax else {
            throw .protocolError(
                reason: "the HTTP response is larger than \(Units.mebibytes(bytesMax))")
        }
        var rest = bytes[...]
        while !rest.isEmpty {
            // Feed headers line by line, so that no chunk extends past the end of an interim (1xx) response.
            let lineEnd = response == nil ? rest.firstIndex(of: UInt8(ascii: "\n")) : nil
            // Feed the last byte alone, which shows whether the response ends before it.
            let chunk = lineEnd.map { rest[...$0] } ?? rest.prefix(max(1, rest.count - 1))
            rest = rest[chunk.endIndex...]
            let buffer = ByteBuffer(bytes: UnsafeRawBufferPointer(rebasing: chunk))
            guard let complete = try parse({ $0.fireChannelRead(buffer) }) else { continue }
            allowsReuse = isKeepAlive && rest.isEmpty
            return complete
        }
        return nil
    }

    /// Handles EOF, which completes a response that has no declared length.
    func end() throws(ClientError) -> HTTPClient.Response {
        guard let complete = try parse({ $0.fireChannelInactive() }) else { throw Self.truncated }
        return complete
    }

    private static let truncated = ClientError.protocolError(
        reason: "the server closed the connection before its HTTP response was complete")

    private func parse(_ feed: (ChannelPipeline) -> Void) throws(ClientError) -> HTTPClient
        .Response?
    {
        let channel = channel ?? openChannel()
        feed(channel.pipeline)
        do {
            while let part = try channel.readInbound(as: HTTPClientResponsePart.self) {
                switch part {
                case .head(let head) where head.status.code / 100 == 1 && head.status.code != 101:
                    // Start a new parser: NIO's stops accepting input after "HTTP/1.0 100" or "Connection: close".
                    closeChannel()
                    return nil
                case .head(let head):
                    response = HTTPClient.Response(
                        status: Int(head.status.code), body: [],
                        headers: head.headers.map { ($0.name.lowercased(), $0.value) })
                    isKeepAlive = head.isKeepAlive && head.status.code != 101
                    let length = response?.header("content-length").flatMap { Int($0) } ?? 0
                    response?.body.reserveCapacity(min(max(0, length), bytesMax))
                case .body(let bytes): response?.body += bytes.readableBytesView
                case .end: return response
                }
            }
            // Checked last, because bytes after a complete response do not matter.
            try channel.throwIfErrorCaught()
            return nil
        } catch HTTPParserError.invalidEOFState {
            throw Self.truncated
        } catch {
            throw .protocolError(reason: "the response is not valid HTTP/1.1: \(error)")
        }
    }

    private func openChannel() -> EmbeddedChannel {
        let decoder = HTTPResponseDecoder(informationalResponseStrategy: .forward)
        decoder.write(data: .head(HTTPRequestHead(version: .http1_1, method: method, uri: "/")))
        let channel = EmbeddedChannel(handler: ByteToMessageHandler(decoder))
        self.channel = channel
        return channel
    }

    private func closeChannel() {
        // The parser is in a reference cycle until its pipeline is torn down.
        channel?.close(promise: nil)
        channel?.embeddedEventLoop.run()
        channel = nil
    }
}
