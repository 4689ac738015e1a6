// ReadOnlyVFS.swift: a read-only SQLite VFS whose one file is supplied page by page.
// Belongs here: sqlite3_vfs and sqlite3_io_methods. Never here: where the pages come from.
// Source: sqlite.org/c3ref/vfs.html and io_methods.html. The state never changes, so locks do nothing.

internal import CSQLite

/// One unchanging state of a database.
package protocol ReadOnlyPages: AnyObject {
    var byteCount: Int { get }

    /// Copies bytes that lie within one page; returns false if that page cannot be read.
    func copy(at offset: Int, to output: UnsafeMutableRawBufferPointer) -> Bool
}

/// Keeps the pages alive until SQLite closes the file.
private final class RetainedPages {
    let pages: any ReadOnlyPages

    init(_ pages: any ReadOnlyPages) { self.pages = pages }
}

/// The per-file state, stored in memory that SQLite allocates.
private struct OpenFile {
    var base: sqlite3_file
    /// Nil while the connection is being opened; the file is empty until then.
    var pages: Unmanaged<RetainedPages>?

    static func of(_ file: UnsafeMutablePointer<sqlite3_file>?) -> UnsafeMutablePointer<OpenFile> {
        guard let file else { preconditionFailure("SQLite passed no file") }
        return UnsafeMutableRawPointer(file).assumingMemoryBound(to: OpenFile.self)
    }

    func read(at offset: Int, to output: UnsafeMutableRawBufferPointer) -> Int32 {
        guard let pages = pages?.takeUnretainedValue().pages, offset >= 0, offset < pages.byteCount,
            offset % PageLimits.pageBytes + output.count <= PageLimits.pageBytes
        else {
            output.initializeMemory(as: UInt8.self, repeating: 0)
            // SQLITE_IOERR_SHORT_READ is a macro expression, which Swift cannot import.
            return SQLITE_IOERR | 2 << 8
        }
        return pages.copy(at: offset, to: output) ? SQLITE_OK : SQLITE_IOERR
    }
}

package enum ReadOnlyVFS {
    private static let name = "martlet-read-only"

    /// Opens a connection that reads these pages.
    package static func connect(to pages: any ReadOnlyPages) throws(StorageError) -> Connection {
        SQLiteLibrary.configure()
        precondition(registration == SQLITE_OK, "registering the VFS: result \(registration)")
        let connection = try Connection(path: "db", vfs: name, readOnly: true)
        var file: UnsafeMutablePointer<sqlite3_file>?
        sqlite3_file_control(connection.handle, "main", SQLITE_FCNTL_FILE_POINTER, &file)
        OpenFile.of(file).pointee.pages = .passRetained(RetainedPages(pages))
        return connection
    }

    /// Registers the VFS once; its allocations are never freed, because SQLite keeps pointers to them.
    private static let registration: Int32 = {
        let methods = UnsafeMutablePointer<sqlite3_io_methods>.allocate(capacity: 1)
        methods.initialize(to: fileMethods())
        let text = UnsafeMutableBufferPointer<CChar>.allocate(capacity: name.utf8CString.count)
        _ = text.initialize(fromContentsOf: name.utf8CString)
        let vfs = UnsafeMutablePointer<sqlite3_vfs>.allocate(capacity: 1)
        vfs.initialize(to: fileSystem())
        vfs.pointee.zName = UnsafePointer(text.baseAddress)
        vfs.pointee.pAppData = UnsafeMutableRawPointer(methods)
        return sqlite3_vfs_register(vfs, 0)
    }()

    private static func fileSystem() -> sqlite3_vfs {
        var vfs = sqlite3_vfs()
        vfs.iVersion = 1
        vfs.szOsFile = Int32(MemoryLayout<OpenFile>.size)
        vfs.mxPathname = 64
        vfs.xOpen = { vfs, _, file, flags, outFlags in
            file?.pointee.pMethods = nil
            guard flags & SQLITE_OPEN_MAIN_DB != 0, let methods = vfs?.pointee.pAppData else {
                return SQLITE_CANTOPEN
            }
            outFlags?.pointee = flags
            let base = sqlite3_file(
                pMethods: methods.assumingMemoryBound(to: sqlite3_io_methods.self))
            OpenFile.of(file).initialize(to: OpenFile(base: base, pages: nil))
            return SQLITE_OK
        }
        vfs.xDelete = { _, _, _ in SQLITE_READONLY }
        vfs.xAccess = { _, _, _, exists in
            exists?.pointee = 0
            return SQLITE_OK
        }
        vfs.xFullPathname = { _, _, _, output in
            // The file has no path, so any name will do.
            output?[0] = CChar(UInt8(ascii: "q"))
            output?[1] = 0
            return SQLITE_OK
        }
        vfs.xRandomness = { _, _, _ in 0 }
        vfs.xSleep = { _, _ in 0 }
        // As in the page store, SQL has no clock.
        vfs.xCurrentTime = { _, time in
            time?.pointee = 0
            return SQLITE_OK
        }
        vfs.xGetLastError = { _, _, _ in 0 }
        return vfs
    }

    private static func fileMethods() -> sqlite3_io_methods {
        var methods = sqlite3_io_methods()
        methods.iVersion = 1
        methods.xClose = { file in
            OpenFile.of(file).pointee.pages?.release()
            return SQLITE_OK
        }
        methods.xRead = { file, output, count, offset in
            OpenFile.of(file).pointee.read(
                at: Int(offset), to: UnsafeMutableRawBufferPointer(start: output, count: Int(count))
            )
        }
        methods.xFileSize = { file, size in
            size?.pointee = Int64(
                OpenFile.of(file).pointee.pages?.takeUnretainedValue().pages.byteCount ?? 0)
            return SQLITE_OK
        }
        methods.xWrite = { _, _, _, _ in SQLITE_READONLY }
        methods.xTruncate = { _, _ in SQLITE_READONLY }
        methods.xSync = { _, _ in SQLITE_OK }
        methods.xLock = { _, _ in SQLITE_OK }
        methods.xUnlock = { _, _ in SQLITE_OK }
        methods.xCheckReservedLock = { _, isLocked in
            isLocked?.pointee = 0
            return SQLITE_OK
        }
        methods.xFileControl = { _, _, _ in SQLITE_NOTFOUND }
        methods.xSectorSize = { _ in 512 }
        methods.xDeviceCharacteristics = { _ in 0 }
        return methods
    }
}
