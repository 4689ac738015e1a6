// HTTPExchange.swift: a non-gRPC HTTP request over HTTP/2.
// Belongs here: buffering the request, and sending its response. Never here: HTTP/1.1 (HTTP1/).

import CNGHTTP2
internal import Calls
import NIOCore

/// The state of a non-gRPC request on an HTTP/2 stream.
final class HTTPExchange {
    let method: String
    let target: String
    var headers: [(String, String)]
    var body: [UInt8] = []
    /// The streamed response in progress, if any.
    var stream: HTTPStream?

    init(method: String, target: String, headers: [(String, String)]) {
        self.method = method
        self.target = target
        self.headers = headers
    }

    func request(body: [UInt8] = [], from peer: PeerInfo) -> HTTPRequest {
        HTTPRequest(method: method, target: target, headers: headers, body: body, peer: peer)
    }
}

extension HTTP2Connection {
    func beginHTTP(_ call: RPCCall) {
        call.http = HTTPExchange(
            method: headers.isPost ? "POST" : headers.extras.method, target: headers.extras.path,
            headers: headers.extras.all)
        // Headers are kept until the request is complete, so they are charged like the body.
        call.partialBytes = headers.byteCount
        partialBytes += headers.byteCount
        guard partialBytes <= limits.partialBytesMax else {
            respondHTTP(call, HTTPResponse(status: 503))
            return
        }
        if call.isRemoteClosed { handleHTTP(call) }
    }

    func bodyReceived(_ call: RPCCall, _ bytes: UnsafeRawBufferPointer) {
        guard let exchange = call.http else { return }
        if exchange.body.count + bytes.count > limits.httpBodyBytesMax {
            let rejection = loop.http.rejection(tooLarge: exchange.request(from: peer))
            return respondHTTP(call, rejection)
        }
        if partialBytes + bytes.count > limits.partialBytesMax {
            return respondHTTP(call, HTTPResponse(status: 413))
        }
        guard
            loop.admitsIncomplete(
                bytes: calls.count < Limits.fewCalls
                    ? exchange.body.count + bytes.count : partialBytes, from: peer)
        else {
            return respondHTTP(call, HTTPResponse(status: 503))
        }
        exchange.body.append(contentsOf: bytes)
        call.partialBytes += bytes.count
        partialBytes += bytes.count
    }

    func handleHTTP(_ call: RPCCall) {
        guard let exchange = call.http else { return }
        guard bufferedBytes <= limits.outputBytesMax else {
            return respondHTTP(call, HTTPResponse(status: 503))
        }
        partialBytes -= call.partialBytes
        call.partialBytes = 0
        let request = exchange.request(body: exchange.body, from: peer)
        exchange.headers = []
        exchange.body = []
        let stream = HTTPStream(sink: call, isWebSocket: false)
        exchange.stream = stream
        if loop.http.open(request, stream) {
            if isDraining, stream.isOpen { loop.http.stopping(stream) }
            return
        }
        exchange.stream = nil
        stream.detach()
        let eventLoop = loop.eventLoop
        loop.http.handle(request) { response in
            if eventLoop.inEventLoop {
                call.connection.respondHTTP(call, response)
            } else {
                eventLoop.execute { call.connection.respondHTTP(call, response) }
            }
        }
    }

    func respondHTTP(_ call: RPCCall, _ response: HTTPResponse) {
        guard call.phase == .open, session != nil else { return }
        partialBytes -= call.partialBytes
        call.http?.body = []
        call.partialBytes = 0
        call.phase = .finished
        let isHead = call.http?.method == "HEAD"
        if !isHead && !response.body.isEmpty {
            call.output.append(response.body, prefix: nil)
            bufferedBytes += response.body.count
        }
        let length = ("content-length", String(response.body.count))
        submitHTTP(call, response, length, hasBody: call.output.byteCount > 0)
    }

    /// Starts a streamed response.
    fileprivate func beginHTTP(_ call: RPCCall, _ response: HTTPResponse) {
        guard call.phase == .open, session != nil else { return }
        submitHTTP(call, response, nil, hasBody: true)
    }

    private func submitHTTP(
        _ call: RPCCall, _ response: HTTPResponse, _ length: (String, String)?, hasBody: Bool
    ) {
        guard let session else { return }
        precondition((200...599).contains(response.status), "HTTP status \(response.status)")
        call.hasResponded = true
        var lines = [(":status", String(response.status))]
        lines += response.headers.filter { !Self.connectionHeaders.contains($0.0) }
        if let length { lines.append(length) }
        var provider = HTTP2Callbacks.provider(of: call)
        withFields(lines) { fields in
            withUnsafePointer(to: &provider) { provider in
                check(
                    nghttp2_submit_response(
                        session.pointer, call.streamID, fields.baseAddress, fields.count,
                        hasBody ? provider : nil))
            }
        }
        loop.markDirty(self)
    }

    fileprivate func endHTTP(_ call: RPCCall) {
        guard call.phase == .open else { return }
        call.phase = .finished
        if call.isDeferred { resume(call) }
        loop.markDirty(self)
    }

    fileprivate func abortHTTP(_ call: RPCCall) {
        guard call.phase == .open else { return }
        call.phase = .finished
        discardOutput(of: call)
        session?.reset(call.streamID, NGHTTP2_INTERNAL_ERROR)
        loop.markDirty(self)
    }

    /// Headers removed from responses: those that HTTP/2 forbids, and content-length, which Transport sets.
    private static let connectionHeaders: Set<String> = [
        "connection", "keep-alive", "transfer-encoding", "upgrade", "content-length",
    ]

    private func withFields(
        _ lines: [(String, String)], _ body: (UnsafeBufferPointer<nghttp2_nv>) -> Void
    ) {
        var text: [UInt8] = []
        for (name, value) in lines {
            text.append(contentsOf: name.lowercased().utf8)
            text.append(contentsOf: value.utf8)
        }
        text.withUnsafeMutableBufferPointer { bytes in
            var offset = 0
            var fields: [nghttp2_nv] = []
            for (name, value) in lines {
                let nameCount = name.lowercased().utf8.count
                let valueCount = value.utf8.count
                fields.append(
                    nghttp2_nv(
                        name: bytes.baseAddress?.advanced(by: offset),
                        value: bytes.baseAddress?.advanced(by: offset + nameCount),
                        namelen: nameCount, valuelen: valueCount, flags: 0))
                offset += nameCount + valueCount
            }
            fields.withUnsafeBufferPointer(body)
        }
    }
}

extension RPCCall: HTTPStreamSink {
    func respond(_ response: HTTPResponse) {
        http?.stream = nil
        connection.respondHTTP(self, response)
    }

    func begin(_ response: HTTPResponse) { connection.beginHTTP(self, response) }

    func write(_ bytes: [UInt8], endsMessage: Bool) {
        guard phase == .open else { return }
        connection.queue(self, bytes, prefix: nil)
    }

    func end() {
        http?.stream = nil
        connection.endHTTP(self)
    }

    func abort() {
        http?.stream = nil
        connection.abortHTTP(self)
    }

    func setReading(_ isOn: Bool) {}
}
