// LayeredDatabase.swift: a read-only view of an SQLite database file with the pages of its WAL laid over it.
// Belongs here: sqlite3_vfs over both files. Never here: the WAL format (SQLiteLog.swift), tables (KineRows.swift).
// Source: sqlite.org/c3ref/vfs.html, io_methods.html. SQLite creates files next to a WAL-mode database even when only
// reading. This VFS writes nothing and takes no locks; the caller ensures that no server has the files open.

internal import Bolt
internal import CSQLite
internal import Glibc
internal import Storage
internal import Synchronization

/// A database's files, registered as an SQLite VFS for this object's lifetime; confined to its thread.
final class LayeredDatabase {
    let file: InputFile
    let log: SQLiteLog?
    private let pageBytes: Int
    fileprivate let byteCount: UInt64
    private let buffer = BoltBuffer()
    private var opened: Connection?
    private let name: UnsafeMutablePointer<CChar>
    private let vfsPointer: UnsafeMutablePointer<sqlite3_vfs>
    private let methods: UnsafeMutablePointer<sqlite3_io_methods>

    private static let count = Atomic<UInt64>(0)
    private static let headerBytes = 100
    /// The offset of SQLite's lock-byte page, which is never written and so never appears in a WAL.
    private static let lockedByte: UInt64 = 1 << 30
    /// SQLite's limit on the size of a value or row, so that a corrupt length cannot exhaust memory.
    private static let rowBytesMax: Int32 = 32 << 20

    /// Whether a file has SQLite's header or is empty, in which case its WAL may hold all pages.
    static func recognizes(_ file: InputFile) throws(CommandError) -> Bool {
        guard file.byteCount >= UInt64(headerBytes) else { return file.byteCount == 0 }
        return try file.bytes(at: 0, SnapshotFile.sqliteMagic.count) == SnapshotFile.sqliteMagic
    }

    /// - Parameter log: the database's WAL; it may hold all pages, with `file` empty.
    init(_ file: InputFile, log: SQLiteLog?) throws(CommandError) {
        self.file = file
        self.log = log
        var size = log?.pageBytes ?? 0
        var pages = log?.pageCount ?? 0
        if file.byteCount >= UInt64(Self.headerBytes) {
            let header = try file.chunk(at: 0, Self.headerBytes, in: buffer)
            size = Int(header.bigEndianUInt32(at: 16) >> 16)
            // A page size of 65536 does not fit in two bytes and is stored as 1.
            if size == 1 { size = 65536 }
            // The header's page count is valid only if the change counter equals the version-valid-for number.
            let isCurrent = header.bigEndianUInt32(at: 24) == header.bigEndianUInt32(at: 92)
            if pages == 0, isCurrent { pages = header.bigEndianUInt32(at: 28) }
        }
        guard size >= 512, size & (size - 1) == 0, log == nil || log?.pageBytes == size else {
            throw .corrupt(file: file.path, reason: "it has pages of \(size) bytes")
        }
        pageBytes = size
        byteCount = pages > 0 ? UInt64(pages) * UInt64(size) : file.byteCount
        let lockPage = Self.lockedByte / UInt64(size) + 1
        var page = file.byteCount / UInt64(size)
        while page < UInt64(pages) {
            page += 1
            guard page == lockPage || log?.offset(ofPage: page) != nil else {
                throw .corrupt(
                    file: file.path, reason: "it is truncated: page \(page) of \(pages) is missing")
            }
        }
        let text = "martlet-layers-\(Self.count.wrappingAdd(1, ordering: .relaxed).newValue)"
        let bytes = Array(text.utf8CString)
        name = .allocate(capacity: bytes.count)
        name.initialize(from: bytes, count: bytes.count)
        methods = .allocate(capacity: 1)
        methods.initialize(to: .readOnly)
        vfsPointer = .allocate(capacity: 1)
        vfsPointer.initialize(to: sqlite3_vfs())
        fill(&vfsPointer.pointee)
    }

    deinit {
        opened = nil
        sqlite3_vfs_unregister(vfsPointer)
        vfsPointer.deallocate()
        // `methods` is leaked on purpose: the connection may be released after this object, and then calls xClose.
        name.deallocate()
    }

    /// Returns the read-only connection, which must not be used after this object is released.
    func connection() throws(CommandError) -> Connection {
        if let opened { return opened }
        do throws(StorageError) {
            // The first `Connection` sets SQLite's global configuration, which must precede any other SQLite call.
            _ = try Connection(path: ":memory:")
            let code = sqlite3_vfs_register(vfsPointer, 0)
            guard code == SQLITE_OK else {
                throw .sqlite(code: code, message: "registering \(file.path)")
            }
            let connection = try Connection(path: "db", vfs: String(cString: name), readOnly: true)
            sqlite3_limit(connection.handle, SQLITE_LIMIT_LENGTH, Self.rowBytesMax)
            try connection.execute("PRAGMA trusted_schema = OFF; PRAGMA query_only = ON")
            try connection.execute("PRAGMA temp_store = MEMORY; PRAGMA cell_size_check = ON")
            opened = connection
            return connection
        } catch {
            throw .corrupt(file: file.path, reason: "\(error)")
        }
    }

    /// Whether an error is limited to the pages being read, so that other pages may still be readable.
    static func isPageCorruption(_ error: StorageError) -> Bool {
        guard case .sqlite(let code, _) = error else { return false }
        return code & 0xFF == SQLITE_CORRUPT
    }

    /// Reads part of a page; header bytes 18 and 19 are patched to non-WAL mode, because this class applies the WAL.
    private func read(_ output: UnsafeMutableRawBufferPointer, at offset: UInt64) throws(BoltError)
    {
        let page = offset / UInt64(pageBytes)
        let start = offset % UInt64(pageBytes)
        if let position = log?.offset(ofPage: page + 1), let log {
            try log.file.read(into: output, at: position + start)
        } else {
            try file.read(into: output, at: offset)
        }
        guard offset <= 19 else { return }
        for position in 18...19
        where position >= Int(offset) && position < Int(offset) + output.count {
            output[position - Int(offset)] = 1
        }
    }
}

// MARK: VFS callbacks

/// An `sqlite3_file` with a reference to its database.
private struct LayeredFile {
    var base: sqlite3_file
    var database: Unmanaged<LayeredDatabase>

    static func database(_ file: UnsafeMutablePointer<sqlite3_file>?) -> LayeredDatabase {
        guard let file else { preconditionFailure("SQLite always says which file") }
        return UnsafeRawPointer(file).assumingMemoryBound(to: LayeredFile.self).pointee.database
            .takeUnretainedValue()
    }
}

extension sqlite3_io_methods {
    fileprivate static var readOnly: sqlite3_io_methods {
        var methods = sqlite3_io_methods()
        methods.iVersion = 1
        methods.xClose = { _ in SQLITE_OK }
        methods.xRead = { file, output, count, offset in
            LayeredFile.database(file).handleRead(output, Int(count), UInt64(offset))
        }
        methods.xWrite = { _, _, _, _ in SQLITE_READONLY }
        methods.xTruncate = { _, _ in SQLITE_READONLY }
        methods.xSync = { _, _ in SQLITE_OK }
        methods.xFileSize = { file, size in
            size?.pointee = Int64(LayeredFile.database(file).byteCount)
            return SQLITE_OK
        }
        methods.xLock = { _, _ in SQLITE_OK }
        methods.xUnlock = { _, _ in SQLITE_OK }
        methods.xCheckReservedLock = { _, result in
            result?.pointee = 0
            return SQLITE_OK
        }
        methods.xFileControl = { _, _, _ in SQLITE_NOTFOUND }
        methods.xSectorSize = { _ in 512 }
        methods.xDeviceCharacteristics = { _ in SQLITE_IOCAP_IMMUTABLE }
        return methods
    }
}

extension LayeredDatabase {
    /// Implements xRead; a read past the end returns zeros and SQLITE_IOERR_SHORT_READ.
    fileprivate func handleRead(
        _ output: UnsafeMutableRawPointer?, _ count: Int, _ offset: UInt64
    ) -> Int32 {
        let output = UnsafeMutableRawBufferPointer(start: output, count: count)
        guard offset + UInt64(count) <= byteCount else {
            output.initializeMemory(as: UInt8.self, repeating: 0)
            return SQLITE_IOERR | 2 << 8
        }
        do throws(BoltError) {
            try read(output, at: offset)
            return SQLITE_OK
        } catch {
            return SQLITE_IOERR | 1 << 8
        }
    }

    private func fill(_ vfs: inout sqlite3_vfs) {
        vfs.iVersion = 1
        vfs.szOsFile = Int32(MemoryLayout<LayeredFile>.size)
        vfs.mxPathname = 64
        vfs.zName = UnsafePointer(name)
        vfs.pAppData = Unmanaged.passUnretained(self).toOpaque()
        vfs.xOpen = { vfs, _, file, flags, outFlags in
            guard let vfs, let file, let context = vfs.pointee.pAppData else {
                return SQLITE_CANTOPEN
            }
            // With nil `pMethods`, SQLite does not call xClose after a failed open.
            file.pointee.pMethods = nil
            guard flags & SQLITE_OPEN_MAIN_DB != 0 else { return SQLITE_CANTOPEN }
            outFlags?.pointee = flags
            let database = Unmanaged<LayeredDatabase>.fromOpaque(context)
            let methods = UnsafePointer(database.takeUnretainedValue().methods)
            UnsafeMutableRawPointer(file).initializeMemory(
                as: LayeredFile.self,
                to: LayeredFile(base: sqlite3_file(pMethods: methods), database: database))
            return SQLITE_OK
        }
        vfs.xDelete = { _, _, _ in SQLITE_OK }
        vfs.xAccess = { _, _, _, result in
            result?.pointee = 0
            return SQLITE_OK
        }
        vfs.xFullPathname = { _, path, capacity, output in
            guard let path, let output, strlen(path) < Int(capacity) else { return SQLITE_CANTOPEN }
            strcpy(output, path)
            return SQLITE_OK
        }
        vfs.xRandomness = { _, count, output in
            output?.update(repeating: 0, count: Int(count))
            return count
        }
        vfs.xSleep = { _, _ in 0 }
        vfs.xCurrentTime = { _, output in
            output?.pointee = 0
            return SQLITE_OK
        }
        vfs.xGetLastError = { _, _, _ in 0 }
    }
}
