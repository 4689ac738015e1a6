// DqliteReplay.swift: applies dqlite log entries to a database file by overwriting pages.
// Belongs here: command encoding, transactions. Never here: reading the log (DqliteLog.swift).
// Source: dqlite, command.h, fsm.c. Sizes are in bytes; integers are little-endian. The name is NUL-terminated and
// padded to 8 bytes.
//
//   every command: format 1, type 1, unused 6
//   a pages command continues: name, transaction 8, truncate 4, commit 1, unused 3, page count 4, page size 2,
//   unused 2, page numbers 8 each, pages

internal import Bolt

/// Applies entries to a database file; confined to its thread.
final class DqliteReplay {
    /// The location of a command's pages in a segment; `numbers` and `contents` are file offsets.
    private struct Pages {
        var file: InputFile
        var count: UInt64
        var size: UInt64
        var numbers: UInt64
        var contents: UInt64
    }

    private let database: ScratchFile
    /// The pages of the uncommitted transaction; in the 2019 and 2020 format, a transaction spans several entries.
    private var pending: [Pages] = []
    private let header = BoltBuffer()
    private let numbers = BoltBuffer()
    private let contents = BoltBuffer()

    private static let format: UInt8 = 1
    private static let pagesType: UInt8 = 2
    private static let undoType: UInt8 = 3
    /// The open and checkpoint commands, which do not change the database's content.
    private static let noOpTypes: Set<UInt8> = [1, 4]
    private static let headerBytesMax = 4096
    private static let pagesPerChunk: UInt64 = 64

    init(on database: ScratchFile) {
        self.database = database
    }

    func apply(_ entry: DqliteEntry, in file: InputFile) throws(CommandError) {
        let header = try file.chunk(
            at: entry.offset, min(entry.byteCount, Self.headerBytesMax), in: header)
        guard header.count >= 8, header[0] == Self.format else {
            throw unknownCommandError(entry, file)
        }
        switch header[1] {
        case Self.pagesType:
            guard let (pages, isCommitted) = Self.pages(entry, header, file) else {
                throw unknownCommandError(entry, file)
            }
            pending.append(pages)
            guard isCommitted else { return }
            for pages in pending { try write(pages, entry) }
            pending = []
        case Self.undoType: pending = []
        default:
            guard Self.noOpTypes.contains(header[1]) else { throw unknownCommandError(entry, file) }
        }
    }

    private func unknownCommandError(_ entry: DqliteEntry, _ file: InputFile) -> CommandError {
        .refused("\(file.path): entry \(entry.index) is an unknown command")
    }

    private static func pages(
        _ entry: DqliteEntry, _ header: UnsafeRawBufferPointer, _ file: InputFile
    ) -> (Pages, isCommitted: Bool)? {
        guard let nameEnd = header[8...].firstIndex(of: 0) else { return nil }
        let fields = (nameEnd + 8) & ~7
        let numbers = fields + 24
        guard numbers <= header.count else { return nil }
        let count = UInt64(header.boltInteger(at: fields + 16, as: UInt32.self))
        let size = UInt64(header.boltInteger(at: fields + 20, as: UInt16.self))
        // A page size of 65536 does not fit in two bytes and is stored as 0.
        let pageBytes = size == 0 ? 65536 : size
        let contents = UInt64(numbers) + 8 * count
        guard pageBytes >= 512, pageBytes & (pageBytes - 1) == 0,
            contents + count * pageBytes <= UInt64(entry.byteCount)
        else { return nil }
        let pages = Pages(
            file: file, count: count, size: pageBytes, numbers: entry.offset + UInt64(numbers),
            contents: entry.offset + contents)
        return (pages, header[fields + 12] != 0)
    }

    private func write(_ pages: Pages, _ entry: DqliteEntry) throws(CommandError) {
        var done: UInt64 = 0
        while done < pages.count {
            let count = min(Self.pagesPerChunk, pages.count - done)
            let numbers = try pages.file.chunk(
                at: pages.numbers + 8 * done, Int(8 * count), in: numbers)
            let contents = try pages.file.chunk(
                at: pages.contents + pages.size * done, Int(pages.size * count), in: contents)
            for index in 0..<Int(count) {
                let number: UInt64 = numbers.boltInteger(at: 8 * index)
                guard number > 0, number <= UInt32.max else {
                    throw .corrupt(
                        file: pages.file.path, reason: "entry \(entry.index) has page \(number)")
                }
                let page = contents[(index * Int(pages.size))..<((index + 1) * Int(pages.size))]
                try database.write(
                    UnsafeRawBufferPointer(rebasing: page), at: (number - 1) * pages.size)
            }
            done += count
        }
    }
}
