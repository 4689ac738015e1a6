// Gzip.swift: gzip compression and decompression of gRPC messages.
// Belongs here: zlib calls. Never here: when to compress, or the status for a corrupt message (HTTP2/).
// Source: gRPC over HTTP/2, "Message-Encoding"; RFC 1952. Truncated input gets Go's error text, "unexpected EOF".

internal import CZlib

package enum Gzip {
    package enum DecompressResult: Equatable {
        case message([UInt8])
        /// The message exceeds the limit; the value is the size in the gzip trailer, or the limit plus 1.
        case tooLarge(Int)
        case corrupt(String)
    }

    /// The size of the gzip header plus the trailer, which ends with the uncompressed size.
    private static let frameBytes = 18
    /// Selects zlib's gzip format with the maximum window size.
    private static let windowBits = MAX_WBITS + 16

    /// Compresses a message; nil if that saves nothing, or if the message is too large to compress on an event loop.
    static func compress(_ message: [UInt8]) -> [UInt8]? {
        guard message.count > frameBytes, message.count <= Limits.compressibleBytesMax else {
            return nil
        }
        var stream = z_stream()
        let initStatus = deflateInit2_(
            &stream, Z_BEST_SPEED, Z_DEFLATED, windowBits, MAX_MEM_LEVEL - 1, Z_DEFAULT_STRATEGY,
            ZLIB_VERSION, Int32(MemoryLayout<z_stream>.size))
        guard initStatus == Z_OK else { return nil }
        defer { deflateEnd(&stream) }
        let compressed = [UInt8](unsafeUninitializedCapacity: message.count) { buffer, count in
            message.withUnsafeBufferPointer { message in
                stream.next_in = UnsafeMutablePointer(mutating: message.baseAddress)
                stream.avail_in = UInt32(message.count)
                stream.next_out = buffer.baseAddress
                stream.avail_out = UInt32(message.count)
                let isComplete = deflate(&stream, Z_FINISH) == Z_STREAM_END
                count = isComplete ? message.count - Int(stream.avail_out) : 0
            }
        }
        return compressed.isEmpty ? nil : compressed
    }

    /// Decompresses a message, stopping once the output exceeds `bytesMax`.
    package static func decompress(_ bytes: [UInt8], bytesMax: Int) -> DecompressResult {
        guard !bytes.isEmpty else { return .message([]) }
        guard bytes.count >= frameBytes else { return .corrupt("unexpected EOF") }
        let claimed = bytes.suffix(4).reversed().reduce(0) { $0 << 8 | Int($1) }
        guard claimed <= bytesMax else { return .tooLarge(claimed) }
        var stream = z_stream()
        let initStatus = inflateInit2_(
            &stream, windowBits, ZLIB_VERSION, Int32(MemoryLayout<z_stream>.size))
        guard initStatus == Z_OK else { return .corrupt("no memory") }
        defer { inflateEnd(&stream) }
        return bytes.withUnsafeBufferPointer { bytes in
            stream.next_in = UnsafeMutablePointer(mutating: bytes.baseAddress)
            stream.avail_in = UInt32(bytes.count)
            return decompress(&stream, expected: claimed, bytesMax: bytesMax)
        }
    }

    private static func decompress(
        _ stream: inout z_stream, expected: Int, bytesMax: Int
    ) -> DecompressResult {
        var message: [UInt8] = []
        message.reserveCapacity(expected)
        var part = [UInt8](repeating: 0, count: Limits.decompressChunkBytes)
        while true {
            let (code, count) = part.withUnsafeMutableBufferPointer { buffer in
                stream.next_out = buffer.baseAddress
                stream.avail_out = UInt32(buffer.count)
                return (inflate(&stream, Z_NO_FLUSH), buffer.count - Int(stream.avail_out))
            }
            message.append(contentsOf: part[..<count])
            guard message.count <= bytesMax else { return .tooLarge(bytesMax + 1) }
            switch code {
            case Z_OK: continue
            case Z_STREAM_END where stream.avail_in == 0: return .message(message)
            // A gzip stream may consist of several concatenated members.
            case Z_STREAM_END: inflateReset(&stream)
            case Z_BUF_ERROR: return .corrupt("unexpected EOF")
            default:
                let reason = stream.msg.map { String(cString: $0) } ?? "invalid data"
                return .corrupt("gzip: \(reason)")
            }
        }
    }
}
