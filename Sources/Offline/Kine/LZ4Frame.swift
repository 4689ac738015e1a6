// LZ4Frame.swift: streaming decompression of a file that holds one LZ4 frame.
// Belongs here: calling liblz4, its errors. Never here: the frame's content (DqliteSnapshot.swift).
// Source: lz4frame.h. The library verifies the frame's checksums.

internal import Bolt
internal import CLZ4

/// Reads a frame from its start to its end; confined to its thread.
final class LZ4Frame {
    static let magic: UInt32 = 0x184D_2204

    /// The number of compressed bytes consumed.
    private(set) var offset: UInt64 = 0
    private let file: InputFile
    private var context: OpaquePointer?
    private let compressed = BoltBuffer()
    private let decompressed = BoltBuffer(byteCount: 1 << 20)
    private var isFinished = false

    private static let chunkBytes: UInt64 = 64 << 10

    init(_ file: InputFile) throws(CommandError) {
        self.file = file
        guard LZ4F_isError(LZ4F_createDecompressionContext(&context, UInt32(LZ4F_VERSION))) == 0
        else { throw .refused("out of memory") }
    }

    deinit {
        LZ4F_freeDecompressionContext(context)
    }

    /// Returns the next chunk, valid until the next call; nil at the end, after the checksum is verified.
    func next() throws(CommandError) -> UnsafeRawBufferPointer? {
        while !isFinished {
            let source = try file.chunk(
                at: offset, Int(min(Self.chunkBytes, file.byteCount - offset)), in: compressed)
            var consumed = source.count
            var produced = decompressed.bytes.count
            let rest = LZ4F_decompress(
                context, decompressed.bytes.baseAddress, &produced, source.baseAddress, &consumed,
                nil)
            guard LZ4F_isError(rest) == 0 else {
                throw corruptionError(String(cString: LZ4F_getErrorName(rest)))
            }
            offset += UInt64(consumed)
            isFinished = rest == 0
            if produced > 0 {
                return UnsafeRawBufferPointer(
                    start: decompressed.bytes.baseAddress, count: produced)
            }
            guard consumed > 0 || isFinished else { throw corruptionError("it is truncated") }
        }
        return nil
    }

    private func corruptionError(_ reason: String) -> CommandError {
        .corrupt(file: file.path, reason: "LZ4 frame, at offset \(offset): \(reason)")
    }
}
