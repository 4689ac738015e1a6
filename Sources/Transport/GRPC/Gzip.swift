// Gzip.swift: messages that are compressed, and back.
// Belongs here: zlib. Never here: who compresses (HTTP2/), what a damaged message is answered with.
// Source: gRPC over HTTP/2, "Message-Encoding"; RFC 1952. Reasons as Go's, which etcd's clients know.

internal import CZlib

package enum Gzip {
    /// What compressed bytes are.
    package enum Unpacked: Equatable {
        case message([UInt8])
        /// More than allowed: the size that the bytes claim, or up to where they were read.
        case tooLarge(Int)
        case damaged(String)
    }

    /// The bytes of a header and a trailer, which tells the size at its end.
    private static let frameBytes = 18
    /// Asks zlib for gzip's header and trailer, with the greatest window.
    private static let windowBits = MAX_WBITS + 16

    /// The message compressed; nil if that does not make it smaller, or takes too long for an event loop.
    static func pack(_ message: [UInt8]) -> [UInt8]? {
        guard message.count > frameBytes, message.count <= Limits.packedMessageBytesMax else {
            return nil
        }
        var stream = z_stream()
        let made = deflateInit2_(
            &stream, Z_BEST_SPEED, Z_DEFLATED, windowBits, MAX_MEM_LEVEL - 1, Z_DEFAULT_STRATEGY,
            ZLIB_VERSION, Int32(MemoryLayout<z_stream>.size))
        guard made == Z_OK else { return nil }
        defer { deflateEnd(&stream) }
        let packed = [UInt8](unsafeUninitializedCapacity: message.count) { room, count in
            message.withUnsafeBufferPointer { message in
                stream.next_in = UnsafeMutablePointer(mutating: message.baseAddress)
                stream.avail_in = UInt32(message.count)
                stream.next_out = room.baseAddress
                stream.avail_out = UInt32(message.count)
                let isWhole = deflate(&stream, Z_FINISH) == Z_STREAM_END
                count = isWhole ? message.count - Int(stream.avail_out) : 0
            }
        }
        return packed.isEmpty ? nil : packed
    }

    /// The message in compressed bytes, of which no more than `bytesMax` is unpacked.
    package static func unpack(_ bytes: [UInt8], bytesMax: Int) -> Unpacked {
        guard !bytes.isEmpty else { return .message([]) }
        guard bytes.count >= frameBytes else { return .damaged("unexpected EOF") }
        let claimed = bytes.suffix(4).reversed().reduce(0) { $0 << 8 | Int($1) }
        guard claimed <= bytesMax else { return .tooLarge(claimed) }
        var stream = z_stream()
        let made = inflateInit2_(
            &stream, windowBits, ZLIB_VERSION, Int32(MemoryLayout<z_stream>.size))
        guard made == Z_OK else { return .damaged("no memory") }
        defer { inflateEnd(&stream) }
        return bytes.withUnsafeBufferPointer { bytes in
            stream.next_in = UnsafeMutablePointer(mutating: bytes.baseAddress)
            stream.avail_in = UInt32(bytes.count)
            return unpack(&stream, expected: claimed, bytesMax: bytesMax)
        }
    }

    private static func unpack(
        _ stream: inout z_stream, expected: Int, bytesMax: Int
    ) -> Unpacked {
        var message: [UInt8] = []
        message.reserveCapacity(expected)
        var part = [UInt8](repeating: 0, count: Limits.unpackedPartBytes)
        while true {
            let (code, count) = part.withUnsafeMutableBufferPointer { room in
                stream.next_out = room.baseAddress
                stream.avail_out = UInt32(room.count)
                return (inflate(&stream, Z_NO_FLUSH), room.count - Int(stream.avail_out))
            }
            message.append(contentsOf: part[..<count])
            guard message.count <= bytesMax else { return .tooLarge(bytesMax + 1) }
            switch code {
            case Z_OK: continue
            case Z_STREAM_END where stream.avail_in == 0: return .message(message)
            // One compressed file may follow another.
            case Z_STREAM_END: inflateReset(&stream)
            case Z_BUF_ERROR: return .damaged("unexpected EOF")
            default:
                let reason = stream.msg.map { String(cString: $0) } ?? "invalid data"
                return .damaged("gzip: \(reason)")
            }
        }
    }
}
