// JoinWire.swift: the one exchange that a peer port allows without a certificate.
// Belongs here: its ALPN name, its framing and its limits. Never here: what the messages mean (JoinService.swift).
// After the TLS handshake each side sends one message: a length of four bytes, big-endian, and that many bytes.

package import NIOCore

package enum JoinWire {
    static let applicationProtocol: StaticString = "martlet-join/1"
    package static let requestBytesMax = 2048
    static let responseBytesMax = 1 << 20

    /// Handles a request from an IP address on the connection's event loop, and responds later on that loop.
    package typealias Handler =
        @Sendable (_ request: [UInt8], _ address: String, _ respond: @escaping ([UInt8]) -> Void) ->
        Void

    package enum Frame: Equatable {
        case incomplete
        case tooLarge
        case message([UInt8])
    }

    static func frame(_ message: [UInt8]) -> [UInt8] {
        withUnsafeBytes(of: UInt32(message.count).bigEndian) { Array($0) } + message
    }

    package static func read(_ buffer: ByteBuffer, bytesMax: Int) -> Frame {
        guard let length = buffer.getInteger(at: buffer.readerIndex, as: UInt32.self) else {
            return .incomplete
        }
        guard length <= bytesMax else { return .tooLarge }
        return buffer.getBytes(at: buffer.readerIndex + 4, length: Int(length)).map(Frame.message)
            ?? .incomplete
    }
}
