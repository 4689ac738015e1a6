// DqliteSnapshot.swift: a snapshot in dqlite's directory: the whole database at one entry of the log.
// Belongs here: its two files, decompression. Never here: choosing a snapshot (DqliteDirectory.swift).
// Source: dqlite, raft/uv_snapshot.c, fsm.c. Sizes in bytes; integers little-endian, names NUL-terminated, padded to 8.
//
//   snapshot-TERM-INDEX-TIME.meta: format 8, checksum 8 of what follows, index 8, length 8, configuration
//   snapshot-TERM-INDEX-TIME: an LZ4 frame, or bare: format 8, databases 8; per database: name, main size 8,
//   log size 8, the main file, its WAL. The WAL has the newest pages up to dqlite 1.16, and is empty in later versions.

internal import Bolt

struct DqliteSnapshot: Equatable {
    let name: String
    let path: String
    let term: UInt64
    let index: UInt64
    let time: UInt64

    private static let format: UInt64 = 1

    /// Parses a file name; nil if it does not name a snapshot.
    init?(name: String, in directory: String) {
        let parts = name.split(separator: "-", omittingEmptySubsequences: false)
        guard parts.count == 4, parts[0] == "snapshot", let term = UInt64(parts[1]),
            let index = UInt64(parts[2]), let time = UInt64(parts[3]), index < 1 << 62
        else { return nil }
        self.name = name
        path = "\(directory)/\(name)"
        self.term = term
        self.index = index
        self.time = time
    }

    static func isOlder(_ one: DqliteSnapshot, _ other: DqliteSnapshot) -> Bool {
        (one.term, one.index, one.time) < (other.term, other.index, other.time)
    }

    /// Reads the cluster's nodes from the `.meta` file.
    func members() throws(CommandError) -> [DqliteMember] {
        let file = try InputFile("\(path).meta")
        let checksumError = CommandError.corrupt(
            file: file.path, reason: "it does not match its checksum")
        guard (32...UInt64(DqliteMember.listBytesMax)).contains(file.byteCount) else {
            throw checksumError
        }
        let bytes = try file.bytes(at: 0, Int(file.byteCount))
        let (format, sum, length): (UInt64, UInt64, UInt64) = bytes.withUnsafeBytes {
            ($0.boltInteger(at: 0), $0.boltInteger(at: 8), $0.boltInteger(at: 24))
        }
        let covered = bytes[16...].withUnsafeBytes { DqliteChecksum.of($0) }
        guard format == Self.format, sum == UInt64(covered), length <= UInt64(bytes.count - 32),
            let members = DqliteMember.list(in: Array(bytes[32..<(32 + Int(length))]))
        else { throw checksumError }
        return members
    }

    /// Extracts the database into the empty file `target`.
    func decompress(into target: ScratchFile, beside siblingPath: String) throws(CommandError) {
        let file = try InputFile(path)
        let content = try DqliteContent(file)
        let progress = Progress(
            "decompressing \(path)", total: file.byteCount, isQuiet: file.byteCount < 1 << 26)
        guard try content.integer() == Self.format else {
            throw .corrupt(file: path, reason: "its content has an unknown format")
        }
        let count = try content.integer()
        // A node that never had a database can still have a snapshot, with a count of 0.
        guard count <= 1 else {
            throw .refused(
                "\(path) has \(count) databases, but a k8s-dqlite snapshot has exactly one")
        }
        if count == 1 {
            _ = try content.name()
            let mainBytes = try content.integer()
            let logBytes = try content.integer()
            try content.take(mainBytes) { (chunk, offset) throws(CommandError) in
                progress.update(content.bytesRead)
                try target.write(chunk, at: offset)
            }
            let log = try ScratchFile(for: path, beside: siblingPath)
            try content.take(logBytes) { (chunk, offset) throws(CommandError) in
                progress.update(content.bytesRead)
                try log.write(chunk, at: offset)
            }
            if let log = try SQLiteLog(log.intoInputFile()) {
                guard log.corruption.losses.isEmpty else {
                    throw .corrupt(
                        file: path, reason: log.corruption.losses.joined(separator: ", "))
                }
                try log.apply(to: target)
            }
        }
        // The content checksum is at the end of the LZ4 frame.
        try content.finish()
    }
}

/// Reads a snapshot's content sequentially, decompressing it if needed.
private final class DqliteContent {
    private let file: InputFile
    /// Nil if the snapshot is not compressed.
    private let frame: LZ4Frame?
    private let buffer = BoltBuffer()
    private var rest = UnsafeRawBufferPointer(start: nil, count: 0)
    /// The position in the file, before decompression.
    private(set) var bytesRead: UInt64 = 0

    private static let chunkBytes: UInt64 = 1 << 20
    private static let nameBytesMax = 512

    init(_ file: InputFile) throws(CommandError) {
        self.file = file
        guard file.byteCount >= 16 else {
            throw .corrupt(file: file.path, reason: "it is truncated")
        }
        let magic = try file.chunk(at: 0, 4, in: buffer).boltInteger(at: 0, as: UInt32.self)
        frame = magic == LZ4Frame.magic ? try LZ4Frame(file) : nil
    }

    /// Refills `rest` if it is empty; returns false at the end of the content.
    private func fill() throws(CommandError) -> Bool {
        guard rest.isEmpty else { return true }
        if let frame {
            guard let chunk = try frame.next() else { return false }
            rest = chunk
            bytesRead = frame.offset
            return true
        }
        guard bytesRead < file.byteCount else { return false }
        let count = min(Self.chunkBytes, file.byteCount - bytesRead)
        rest = try file.chunk(at: bytesRead, Int(count), in: buffer)
        bytesRead += count
        return true
    }

    /// Passes the next `count` bytes to `body` in chunks, each with its offset within those bytes.
    func take(
        _ count: UInt64, _ body: (UnsafeRawBufferPointer, UInt64) throws(CommandError) -> Void
    ) throws(CommandError) {
        var done: UInt64 = 0
        while done < count {
            guard try fill() else {
                throw .corrupt(file: file.path, reason: "its content ends too early")
            }
            let chunk = rest.prefix(Int(min(UInt64(rest.count), count - done)))
            try body(UnsafeRawBufferPointer(rebasing: chunk), done)
            done += UInt64(chunk.count)
            rest = UnsafeRawBufferPointer(rebasing: rest.dropFirst(chunk.count))
        }
    }

    func integer() throws(CommandError) -> UInt64 {
        var bytes: [UInt8] = []
        try take(8) { chunk, _ in bytes += chunk }
        return bytes.withUnsafeBytes { $0.boltInteger(at: 0) }
    }

    func name() throws(CommandError) -> [UInt8] {
        var name: [UInt8] = []
        while name.last != 0 {
            guard name.count < Self.nameBytesMax else {
                throw .corrupt(file: file.path, reason: "its database has no name")
            }
            try take(8) { chunk, _ in name += chunk }
        }
        return name
    }

    /// Reads to the end, which verifies the checksum.
    func finish() throws(CommandError) {
        guard rest.isEmpty, try !fill() else {
            throw .corrupt(file: file.path, reason: "unexpected data follows its databases")
        }
    }
}
