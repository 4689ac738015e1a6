// CompressedBlock.swift: length-prefixed LZ4 compression, for forwarded requests and archive files.
// Belongs here: the framing. Never here: what is sent (Member/Cluster).

/// Compressed bytes, framed as their uncompressed length (four bytes, little-endian) and an LZ4 block.
package enum CompressedBlock {
    /// Below this, compression costs more than it saves.
    private static let bytesMin = 1024

    /// Returns the compressed block; nil unless compression saves at least an eighth.
    package static func compress(_ bytes: [UInt8]) -> [UInt8]? {
        guard bytes.count >= bytesMin else { return nil }
        return bytes.withUnsafeBytes { plain -> [UInt8]? in
            guard !ValueCodec.looksRandom(plain) else { return nil }
            let capacity = plain.count - plain.count / 8
            let block = [UInt8](unsafeUninitializedCapacity: 4 + capacity) { output, filled in
                guard let start = UnsafeMutableRawPointer(output.baseAddress),
                    let count = ValueCodec.compress(plain, to: start + 4, capacity: capacity)
                else { return }
                start.storeBytes(of: UInt32(plain.count).littleEndian, as: UInt32.self)
                filled = 4 + count
            }
            return block.isEmpty ? nil : block
        }
    }

    /// Returns the original bytes; nil if the block is malformed or would expand beyond `bytesMax`.
    package static func decompress(_ block: [UInt8], bytesMax: Int) -> [UInt8]? {
        block.withUnsafeBytes { block -> [UInt8]? in
            guard block.count > 4 else { return nil }
            let size = Int(UInt32(littleEndian: block.loadUnaligned(as: UInt32.self)))
            guard size <= bytesMax else { return nil }
            let data = UnsafeRawBufferPointer(rebasing: block[4...])
            let plain = [UInt8](unsafeUninitializedCapacity: size) { output, filled in
                guard let start = output.baseAddress else { return }
                if ValueCodec.decompress(data, to: start, size: size) { filled = size }
            }
            return plain.isEmpty ? nil : plain
        }
    }
}
