// HTTP1Decoder.swift: runs NIO's HTTP/1 parser on the bytes of one connection, for code on the main actor.
// Belongs here: the parser's thread, and upgrades. Never here: what the messages mean (GatewayObserver.swift).
// Why: NIO's parser needs a channel, which is bound to one thread, whereas the main actor moves between threads.

import NIOCore
import NIOEmbedded
import NIOHTTP1
import NIOPosix

/// Decodes both directions; a direction yields nothing more after bytes that are not HTTP, such as WebSocket frames.
///
/// The methods block until `socketThread` has parsed the bytes, so no fault can intervene between a read and its
/// observations.
nonisolated final class HTTP1Decoder {
    private let parsers = NIOLoopBoundBox.makeEmptyBox(
        valueType: Parsers.self, eventLoop: socketThread.next())

    deinit {
        parsers.eventLoop.execute { [parsers] in parsers.value = nil }
    }

    /// The parts that the client's next bytes complete; nil once the bytes are not HTTP.
    func requestParts(in bytes: [UInt8]) -> [HTTPServerRequestPart]? {
        withParsers { $0.requestParts(in: bytes) }
    }

    /// The parts that the server's next bytes complete, without 1xx responses; nil once the bytes are not HTTP.
    func responseParts(in bytes: [UInt8]) -> [HTTPClientResponsePart]? {
        withParsers { $0.responseParts(in: bytes) }
    }

    private func withParsers<Part: Sendable>(_ body: @escaping @Sendable (Parsers) -> [Part]?)
        -> [Part]?
    {
        let result = parsers.eventLoop.submit { [parsers] in
            let current = parsers.value ?? Parsers()
            parsers.value = current
            return body(current)
        }
        // `wait` throws only if the event loop has shut down.
        do { return try result.wait() } catch { return nil }
    }
}

/// The state of an `HTTP1Decoder`; created, used and destroyed on `socketThread`.
private nonisolated final class Parsers {
    private static var limits: NIOHTTPDecoderLimitConfiguration {
        // The limits are generous, because it is the member that decides which requests to refuse.
        var limits = NIOHTTPDecoderLimitConfiguration()
        limits.maxHeaderFieldSize = 1 << 20
        limits.maxHeaderFieldCount = 1 << 15
        return limits
    }

    private let responseDecoder = HTTPResponseDecoder(limitConfiguration: Parsers.limits)
    private var requests: Parser?
    private var responses: Parser?
    /// Whether the current request offers another protocol.
    private var offersUpgrade = false

    init() {
        requests = Parser(HTTPRequestDecoder(limitConfiguration: Self.limits))
        responses = Parser(responseDecoder)
    }

    func requestParts(in bytes: [UInt8]) -> [HTTPServerRequestPart]? {
        guard let parts: [HTTPServerRequestPart] = requests?.parse(bytes) else { return nil }
        for case .head(let head) in parts {
            // The request's method determines whether its response has a body.
            responseDecoder.write(data: .head(head))
            offersUpgrade = head.headers.contains(name: "upgrade")
        }
        // NIO's parser stops after such a request, but the connection remains HTTP if the server declines.
        if offersUpgrade, case .end = parts.last {
            requests = Parser(HTTPRequestDecoder(limitConfiguration: Self.limits))
        }
        return parts
    }

    func responseParts(in bytes: [UInt8]) -> [HTTPClientResponsePart]? {
        guard let parts: [HTTPClientResponsePart] = responses?.parse(bytes) else { return nil }
        for case (let index, .head(let head)) in parts.enumerated()
        where head.status == .switchingProtocols {
            requests = nil
            responses = nil
            return Array(parts[..<index])
        }
        return parts
    }
}

/// One of NIO's decoders in a channel of its own.
private nonisolated final class Parser {
    private let channel: EmbeddedChannel
    private var hasFailed = false

    init(_ decoder: some ByteToMessageDecoder) {
        channel = EmbeddedChannel(handler: ByteToMessageHandler(decoder))
    }

    deinit {
        // The decoder is in a reference cycle until its pipeline is torn down.
        channel.close(promise: nil)
        channel.embeddedEventLoop.run()
    }

    /// The parts before the first error; nil if there has been an error and no such parts remain.
    func parse<Part>(_ bytes: [UInt8]) -> [Part]? {
        guard !hasFailed else { return nil }
        channel.pipeline.fireChannelRead(ByteBuffer(bytes: bytes))
        var parts: [Part] = []
        do {
            while let part = try channel.readInbound(as: Part.self) { parts.append(part) }
            try channel.throwIfErrorCaught()
        } catch {
            hasFailed = true
        }
        return hasFailed && parts.isEmpty ? nil : parts
    }
}
