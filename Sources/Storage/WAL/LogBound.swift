// LogBound.swift: a stored position that no frame reaches, so that recovery need not search beyond it.
// Belongs here: its unit and its file's format. Never here: keeping it ahead of the frames (LogStore+Bound.swift).
// Source: Docs.docc/WAL.md, "The bound".

/// The promise that every frame of a log, whole or torn, ends before `zone`; a zone is a sixteenth of a segment.
///
/// ```
/// 0  8 bytes "MARTLEND"
/// 8  u64 salt of the log
/// 16 u64 zone
/// 24 u32 CRC of bytes 0 to 23
/// 28 zeros, as many as the zone modulo 4,069
/// ```
/// The file's size repeats the zone in the file system's metadata, which exposes an outdated copy of its block.
struct LogBound: Equatable {
    /// Releases that know no bound take this for their scratch file, and durably delete it before they append.
    static let fileName = "prepare.tmp"

    private static let magic: UInt64 = 0x444e_454c_5452_414d
    private static let recordBytes = 28
    private static let zonesPerSegment = 16

    let salt: UInt64
    let zone: UInt64

    /// The zone of an offset; zones are numbered through all segments.
    static func zone(of offset: Int, in segment: LogSegment) -> UInt64 {
        let first = segment.sequence &* UInt64(zonesPerSegment)
        return first &+ UInt64(offset * zonesPerSegment / segment.size)
    }

    /// How many bytes at the start of a segment may hold frames.
    func bytes(ofSegment sequence: UInt64, size: Int) -> Int {
        let (last, zones) = zone.quotientAndRemainder(dividingBy: UInt64(Self.zonesPerSegment))
        guard sequence == last else { return sequence < last ? size : 0 }
        return size / Self.zonesPerSegment * Int(zones)
    }

    /// The whole file, which fits in one block.
    var encoded: [UInt8] {
        let padding = Int(zone % UInt64(LogLimits.blockBytes - Self.recordBytes + 1))
        var bytes = [UInt8](repeating: 0, count: Self.recordBytes + padding)
        bytes.withUnsafeMutableBytes { buffer in
            buffer.store(Self.magic, at: 0, as: UInt64.self)
            buffer.store(salt, at: 8, as: UInt64.self)
            buffer.store(zone, at: 16, as: UInt64.self)
            let crc = crc32c(0, UnsafeRawBufferPointer(buffer), from: 0, count: 24)
            buffer.store(crc, at: 24, as: UInt32.self)
        }
        return bytes
    }

    /// Reads the bound of a directory; nil if its file is missing, unreadable or invalid.
    static func read(_ disk: any Disk, _ directory: String) -> Stored? {
        do throws(DiskError) {
            let file = try disk.open("\(directory)/\(fileName)", create: false)
            var bytes = [UInt8](repeating: 0, count: LogLimits.blockBytes + 1)
            try file.read(into: &bytes, at: 0)
            guard bytes.count >= recordBytes else { return nil }
            let bound = bytes.withUnsafeBytes {
                LogBound(
                    salt: $0.load(at: 8, as: UInt64.self), zone: $0.load(at: 16, as: UInt64.self))
            }
            return bound.encoded == bytes ? Stored(value: bound, file: file) : nil
        } catch {
            return nil
        }
    }

    /// A bound, and the file that it was read from.
    struct Stored {
        let value: LogBound
        let file: any DiskFile
    }
}
