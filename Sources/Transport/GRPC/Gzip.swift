// Gzip.swift: messages that are compressed, and back.
// Belongs here: zlib. Never here: who compresses (HTTP2/), what a damaged message is answered with.
// Source: gRPC over HTTP/2, "Message-Encoding"; RFC 1952. Reasons as Go's, which etcd's clients know.

internal import CZlib

package enum Gzip {
    /// What compressed bytes are.
    package enum DecompressResult: Equatable {
        case message([UInt8])
        /// More than allowed: the size that the bytes claim, or up to where they were read.
        case tooLarge(Int)
        case corrupt(String)
    }

    /// The bytes of a header and a trailer, which tells the size at its end.
    private static let frameBytes = 18
    /// Asks zlib for gzip's header and trailer, with the greatest window.
    private static let windowBits = MAX_WBITS + 16

    /// The message compressed; nil if that does not make it smaller, or takes too long for an event loop.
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

    /// The message in compressed bytes, of which no more than `bytesMax` is unpacked.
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
            // One compressed file may follow another.
            case Z_STREAM_END: inflateReset(&stream)
            case Z_BUF_ERROR: return .corrupt("unexpected EOF")
            default:
                let reason = stream.msg.map { String(cString: $0) } ?? "invalid data"
                return .corrupt("gzip: \(reason)")
            }
        }
    }
}
