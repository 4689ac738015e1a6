// InputFile+Gzip.swift: transparently decompresses gzip input.
// Belongs here: detecting and decompressing gzip. Never here: the content's format.
// Source: RFC 1952 (the first two bytes); zlib's manual, gzread. Databases need random access, so the content is
// decompressed into a scratch file. That file keeps its name until `unlinkTemporaryName`, so that SQLite can open it.

internal import Bolt
internal import CZlib
internal import Glibc

extension InputFile {
    private static let gzipMagic: [UInt8] = [0x1f, 0x8b]
    private static let chunkBytes = 1 << 20

    /// Opens a file, decompressing it first if it is gzipped.
    static func decompressed(_ path: String) throws(CommandError) -> InputFile {
        let file = try InputFile(path)
        guard file.byteCount > 18, try file.bytes(at: 0, 2) == gzipMagic else { return file }
        let target = try ScratchFile(for: path, beside: path, keepsName: true)
        let progress = Progress("unpacking", total: file.byteCount)
        try decompress(path, into: target, progress)
        progress.finish()
        return try target.intoInputFile()
    }

    private static func decompress(
        _ path: String, into target: ScratchFile, _ progress: Progress
    ) throws(CommandError) {
        guard let source = gzopen(path, "rb") else {
            throw .refused("cannot open \(path): \(String(cString: strerror(errno)))")
        }
        var isOpen = true
        defer { if isOpen { gzclose_r(source) } }
        let buffer = BoltBuffer(byteCount: chunkBytes)
        var size: UInt64 = 0
        while true {
            let count = gzread(source, buffer.bytes.baseAddress, UInt32(chunkBytes))
            guard count >= 0 else {
                var code: Int32 = 0
                // zlib prefixes its message with the path, which the error already has.
                let text = String(cString: gzerror(source, &code))
                throw .corrupt(
                    file: path,
                    reason: text.hasPrefix("\(path): ")
                        ? String(text.dropFirst(path.count + 2)) : text)
            }
            guard count > 0 else { break }
            try target.write(UnsafeRawBufferPointer(buffer.prefix(Int(count))), at: size)
            size += UInt64(count)
            progress.update(UInt64(max(0, gzoffset(source))))
        }
        isOpen = false
        // zlib reports a truncated file only on close.
        guard gzclose_r(source) == Z_OK else {
            throw .corrupt(file: path, reason: "the compressed data is truncated")
        }
    }
}
