// HTTP1Response.swift: encodes HTTP/1.1 responses.
// Belongs here: the status line, headers, chunks. Never here: which response is sent, and when (HTTP1Handler.swift).
// Source: RFC 9112 sections 4, 5 and 7.1; RFC 9110 sections 5.5 and 8.6.

internal import Calls
import NIOCore
import NIOHTTP1

/// How the client finds the end of a response body.
enum BodyFraming {
    case length(Int)
    case chunks
    /// The body ends when the connection closes.
    case close
}

extension ByteBuffer {
    /// Encodes the status line and headers of a response.
    ///
    /// - Parameters:
    ///   - isLast: whether the connection closes after this response.
    ///   - bodyBytes: additional capacity to reserve for the body.
    init(headOf response: HTTPResponse, _ end: BodyFraming, isLast: Bool, bodyBytes: Int = 0) {
        self.init(status: response.status, response.headers, bodyBytes: bodyBytes)
        switch end {
        // 204 and 304 responses have no body, and get no Content-Length.
        case .length where response.status == 204 || response.status == 304: break
        case .length(let count): writeHeader("content-length", String(count))
        case .chunks: writeStaticString("Transfer-Encoding: chunked\r\n")
        case .close: break
        }
        if isLast { writeStaticString("Connection: close\r\n") }
        writeStaticString("\r\n")
    }

    /// Encodes a 101 Switching Protocols response.
    init(switchingTo headers: HTTPHeaders) {
        self.init(status: 101, headers.map { ($0.name, $0.value) }, bodyBytes: 0)
        writeStaticString("\r\n")
    }

    private init(status: Int, _ headers: [(String, String)], bodyBytes: Int) {
        // 160 bytes cover the status line and the framing headers.
        let headBytes = headers.reduce(160) { $0 + $1.0.utf8.count + $1.1.utf8.count + 4 }
        self = ByteBufferAllocator().buffer(capacity: headBytes + bodyBytes)
        writeStaticString("HTTP/1.1 ")
        writeString(String(status))
        writeStaticString(" ")
        writeString(HTTPResponseStatus(statusCode: status).reasonPhrase)
        writeStaticString("\r\n")
        for (name, value) in headers { writeHeader(name, value) }
    }

    private mutating func writeHeader(_ name: String, _ value: String) {
        let count = name.utf8.count + value.utf8.count + 4
        writeWithUnsafeMutableBytes(minimumWritableBytes: count) { line in
            let colon = line.put(name, at: 0)
            line.capitalizeWords(upTo: colon)
            line[colon] = UInt8(ascii: ":")
            line[colon + 1] = UInt8(ascii: " ")
            let end = line.put(value, at: colon + 2)
            line[end] = UInt8(ascii: "\r")
            line[end + 1] = UInt8(ascii: "\n")
            return count
        }
    }

    /// Encodes one chunk of a chunked response.
    init(chunk bytes: [UInt8]) {
        self = ByteBufferAllocator().buffer(capacity: bytes.count + 20)
        writeString(String(bytes.count, radix: 16))
        writeStaticString("\r\n")
        writeBytes(bytes)
        writeStaticString("\r\n")
    }
}

extension UnsafeMutableRawBufferPointer {
    /// Spells a header name as Go does, `X-Etcd-Index`: scripts written for etcd search responses case-sensitively.
    fileprivate func capitalizeWords(upTo end: Int) {
        for index in 0..<end where index == 0 || self[index - 1] == UInt8(ascii: "-") {
            if (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(self[index]) { self[index] -= 0x20 }
        }
    }

    /// Writes `text` with control characters replaced by spaces, to prevent header injection; returns the end offset.
    fileprivate func put(_ text: String, at start: Int) -> Int {
        var text = text
        return text.withUTF8 { bytes in
            var index = start
            for byte in bytes {
                self[index] = byte < 0x20 || byte == 0x7f ? 0x20 : byte
                index += 1
            }
            return index
        }
    }
}
