// SQLiteLog.swift: reads an SQLite WAL file to find the frame with the newest version of each page.
// Belongs here: frames, checksums, where the log ends. Never here: the database itself (LayeredDatabase.swift).
// Source: sqlite.org/fileformat2.html, part 4. SQLite silently ignores everything after a corrupt frame; this reader
// reports the loss. Sizes are in bytes; integers are big-endian.
//
//   header 32: magic 4, format 4, page size 4, checkpoints 4, salt 8, checksum 8
//   frames: page number 4, database page count (0 unless a commit) 4, salt 8, checksum 8; the page

internal import Bolt

/// The committed frames of a log; confined to its thread.
final class SQLiteLog {
    let file: InputFile
    let pageBytes: Int
    /// The database's page count after the last commit; 0 if nothing was committed.
    private(set) var pageCount: UInt32 = 0
    private(set) var corruption = KineCorruption()
    /// Indexed by page number minus 1: the 1-based frame with the page's newest version, or 0 if there is none.
    private var newest: [UInt32] = []

    private static let headerBytes = 32
    private static let frameHeaderBytes = 24
    /// Allows a 128 GiB database with 4 KiB pages, and caps `newest` at 128 MiB.
    private static let pagesMax: UInt32 = 1 << 25

    private let salt: UInt64
    private let isBigEndian: Bool
    private let frameBytes: Int
    private let frameCount: UInt64

    /// The number of committed frames found, and the number recorded in a killed server's -shm file.
    private var committed: UInt32 = 0
    private var indexed: UInt32?

    /// Scans a whole WAL; nil if the file is empty.
    ///
    /// - Parameter index: the `-shm` file, if there is one; used to detect a truncated WAL.
    init?(_ file: InputFile, index: InputFile? = nil) throws(CommandError) {
        guard file.byteCount > 0 else { return nil }
        self.file = file
        let buffer = BoltBuffer()
        guard file.byteCount >= UInt64(Self.headerBytes) else {
            throw .corrupt(file: file.path, reason: "it is truncated within its header")
        }
        let header = try file.chunk(at: 0, Self.headerBytes, in: buffer)
        let magic = header.bigEndianUInt32(at: 0)
        isBigEndian = magic & 1 == 1
        var sum = SQLiteLogChecksum(isBigEndian: isBigEndian)
        sum.update(UnsafeRawBufferPointer(rebasing: header[..<24]))
        pageBytes = Int(header.bigEndianUInt32(at: 8))
        guard magic | 1 == 0x377F_0683, sum.matches(in: header, at: 24),
            (512...65536).contains(pageBytes), pageBytes & (pageBytes - 1) == 0
        else {
            throw .corrupt(
                file: file.path,
                reason: "its header is corrupt, so SQLite would ignore all of its contents")
        }
        salt = header.loadUnaligned(fromByteOffset: 16, as: UInt64.self)
        frameBytes = Self.frameHeaderBytes + pageBytes
        frameCount = (file.byteCount - UInt64(Self.headerBytes)) / UInt64(frameBytes)
        guard frameCount < UInt64(UInt32.max) else {
            throw .refused("\(file.path) has \(frameCount) frames, more than can be read")
        }
        if let index, let frames = try Self.frames(indexedBy: index), frames.salt == salt {
            indexed = frames.count
        }
        try scan(after: sum)
    }

    /// Returns the committed frame count and the WAL salt from a -shm file; nil if its header is corrupt.
    static func frames(
        indexedBy index: InputFile
    ) throws(CommandError) -> (count: UInt32, salt: UInt64)? {
        // Two copies of: version 4, unused 4, changes 4, flags 4, frames 4, pages 4, checksum 8, salt 8, checksum 8.
        let headerBytes = 48
        guard index.byteCount >= UInt64(2 * headerBytes) else { return nil }
        let bytes = try index.bytes(at: 0, 2 * headerBytes)
        guard bytes[..<headerBytes] == bytes[headerBytes...] else { return nil }
        return bytes.withUnsafeBytes {
            (
                $0.loadUnaligned(fromByteOffset: 16, as: UInt32.self),
                $0.loadUnaligned(fromByteOffset: 32, as: UInt64.self)
            )
        }
    }

    /// Records the newest committed version of each page.
    private func scan(after sum: SQLiteLogChecksum) throws(CommandError) {
        var sum = sum
        var pending: [(page: UInt32, frame: UInt32)] = []
        var broken: UInt64?
        var isAtEnd = true
        let progress = Progress(
            "reading \(file.path)", total: file.byteCount, isQuiet: file.byteCount < 1 << 30)
        try forEachFrame(from: 0) { (number, frame) throws(CommandError) in
            progress.update(number * UInt64(self.frameBytes))
            let page = frame.bigEndianUInt32(at: 0)
            let size = frame.bigEndianUInt32(at: 4)
            sum.update(UnsafeRawBufferPointer(rebasing: frame[..<8]))
            sum.update(UnsafeRawBufferPointer(rebasing: frame[Self.frameHeaderBytes...]))
            let checksumMatches = sum.matches(in: frame, at: 16)
            let saltMatches = self.hasCurrentSalt(frame)
            guard checksumMatches, saltMatches, page > 0 else {
                // If neither checksum nor salt matches, the frame is left over from before a WAL reset, not corrupt.
                if checksumMatches || saltMatches { broken = number }
                isAtEnd = false
                return false
            }
            guard page <= Self.pagesMax, size <= Self.pagesMax else {
                throw .refused(
                    "\(self.file.path) has page \(max(page, size)): databases of more than "
                        + "\(Self.pagesMax) pages cannot be read")
            }
            pending.append((page, UInt32(number + 1)))
            guard size > 0 else { return true }
            self.commit(pending, pageCount: size)
            pending.removeAll(keepingCapacity: true)
            return true
        }
        let end = UInt64(Self.headerBytes) + frameCount * UInt64(frameBytes)
        let isTruncated = isAtEnd && end < file.byteCount
        let commits = try commits(from: broken)
        let lost: String
        if let broken {
            lost = "\(file.path), frame \(broken + 1), does not match its checksum"
        } else if isTruncated || !pending.isEmpty {
            lost = "\(file.path) ends within a transaction"
        } else {
            lost = "\(file.path) ends with frame \(committed)"
        }
        if let indexed, indexed > committed {
            corruption.losses.append(
                "\(lost), but had \(indexed) complete frames: SQLite would ignore everything after frame \(committed)"
            )
        } else if indexed == nil, isTruncated || commits > 1 {
            // With no -shm file to compare with, count a partial frame or more than one ignored commit as a loss.
            corruption.losses.append(
                "\(lost): SQLite would ignore everything after frame \(committed)")
        } else if broken != nil || !pending.isEmpty {
            corruption.notes.append(
                "\(lost): the last transaction is skipped, as SQLite would skip it")
        }
    }

    /// Counts the commit frames with the current salt, from the corrupt frame on.
    private func commits(from broken: UInt64?) throws(CommandError) -> Int {
        guard let broken else { return 0 }
        var commits = 0
        try forEachFrame(from: broken) { (_, frame) throws(CommandError) in
            if self.hasCurrentSalt(frame), frame.bigEndianUInt32(at: 4) > 0 { commits += 1 }
            return true
        }
        return commits
    }

    private func commit(_ pages: [(page: UInt32, frame: UInt32)], pageCount: UInt32) {
        self.pageCount = pageCount
        committed = pages.last?.frame ?? committed
        for (page, frame) in pages {
            if newest.count < Int(page) {
                newest.append(contentsOf: repeatElement(0, count: Int(page) - newest.count))
            }
            newest[Int(page) - 1] = frame
        }
    }

    private func hasCurrentSalt(_ frame: UnsafeRawBufferPointer) -> Bool {
        frame.loadUnaligned(fromByteOffset: 8, as: UInt64.self) == salt
    }

    /// Calls `body` for each complete frame from `first` on, until it returns false.
    private func forEachFrame(
        from first: UInt64,
        _ body: (UInt64, UnsafeRawBufferPointer) throws(CommandError) -> Bool
    ) throws(CommandError) {
        let buffer = BoltBuffer()
        let framesPerChunk = UInt64(max(1, (1 << 20) / frameBytes))
        var number = first
        while number < frameCount {
            let count = Int(min(framesPerChunk, frameCount - number))
            let chunk = try file.chunk(
                at: UInt64(Self.headerBytes) + number * UInt64(frameBytes), count * frameBytes,
                in: buffer)
            for position in 0..<count {
                let frame = chunk[(position * frameBytes)..<((position + 1) * frameBytes)]
                guard try body(number, UnsafeRawBufferPointer(rebasing: frame)) else { return }
                number += 1
            }
        }
    }

    /// Returns the file offset of the newest version of a page (numbered from 1); nil if the WAL has none.
    func offset(ofPage page: UInt64) -> UInt64? {
        guard page > 0, page <= UInt64(newest.count) else { return nil }
        let frame = newest[Int(page) - 1]
        guard frame > 0 else { return nil }
        return UInt64(Self.headerBytes) + UInt64(frame - 1) * UInt64(frameBytes)
            + UInt64(Self.frameHeaderBytes)
    }

    /// Writes the newest version of each page into a database file.
    func apply(to database: ScratchFile) throws(CommandError) {
        let buffer = BoltBuffer()
        for page in 0..<UInt64(min(newest.count, Int(pageCount))) {
            guard let offset = offset(ofPage: page + 1) else { continue }
            try database.write(
                try file.chunk(at: offset, pageBytes, in: buffer), at: page * UInt64(pageBytes))
        }
    }
}

struct SQLiteLogChecksum {
    let isBigEndian: Bool
    private var first: UInt32 = 0
    private var second: UInt32 = 0

    init(isBigEndian: Bool) {
        self.isBigEndian = isBigEndian
    }

    /// Adds bytes, whose count must be a multiple of eight.
    mutating func update(_ bytes: UnsafeRawBufferPointer) {
        var first = first
        var second = second
        for position in stride(from: 0, to: bytes.count, by: 8) {
            let pair = bytes.loadUnaligned(fromByteOffset: position, as: (UInt32, UInt32).self)
            first =
                first &+ (isBigEndian ? UInt32(bigEndian: pair.0) : UInt32(littleEndian: pair.0))
                &+ second
            second =
                second &+ (isBigEndian ? UInt32(bigEndian: pair.1) : UInt32(littleEndian: pair.1))
                &+ first
        }
        self.first = first
        self.second = second
    }

    func matches(in bytes: UnsafeRawBufferPointer, at offset: Int) -> Bool {
        bytes.bigEndianUInt32(at: offset) == first
            && bytes.bigEndianUInt32(at: offset + 4) == second
    }
}

extension UnsafeRawBufferPointer {
    func bigEndianUInt32(at offset: Int) -> UInt32 {
        UInt32(bigEndian: loadUnaligned(fromByteOffset: offset, as: UInt32.self))
    }
}
