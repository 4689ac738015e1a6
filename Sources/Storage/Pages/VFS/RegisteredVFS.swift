// RegisteredVFS.swift: registers a page store with SQLite as a uniquely named VFS.
// Belongs here: the sqlite3_vfs methods. Never here: operations on an open file (StoreFile.swift).
// Source: sqlite.org/c3ref/vfs.html. SQLite's journal is off and temporary files live in memory:
// only the database itself is ever opened, and nothing is deleted.

internal import CSQLite
internal import Synchronization

/// A VFS registration that is removed on deinit.
final class RegisteredVFS {
    private static let count = Atomic<UInt64>(0)

    private let structure: UnsafeMutablePointer<sqlite3_vfs>
    private let text: UnsafeMutablePointer<CChar>
    /// Unique within this process, and never written to disk.
    let name: String

    init(store: PageStore) throws(StorageError) {
        name = "martlet-\(Self.count.wrappingAdd(1, ordering: .relaxed).newValue)"
        let characters = Array(name.utf8CString)
        text = .allocate(capacity: characters.count)
        text.initialize(from: characters, count: characters.count)
        structure = .allocate(capacity: 1)
        var vfs = sqlite3_vfs()
        vfs.iVersion = 2
        vfs.szOsFile = Int32(MemoryLayout<StoreFile>.size)
        vfs.mxPathname = 64
        vfs.zName = UnsafePointer(text)
        // No retain is needed: the store owns this registration and so outlives it. Each open file retains the store.
        vfs.pAppData = Unmanaged.passUnretained(store).toOpaque()
        Self.fill(&vfs)
        structure.initialize(to: vfs)
        SQLiteLibrary.configure()
        let code = sqlite3_vfs_register(structure, 0)
        guard code == SQLITE_OK else {
            throw .sqlite(code: code, message: "registering the page store")
        }
    }

    deinit {
        sqlite3_vfs_unregister(structure)
        structure.deallocate()
        text.deallocate()
    }

    private static func fill(_ vfs: inout sqlite3_vfs) {
        vfs.xOpen = { vfs, _, file, flags, outFlags in
            guard let vfs, let file, let context = vfs.pointee.pAppData else {
                return SQLITE_CANTOPEN
            }
            // If xOpen fails with `pMethods` nil, SQLite does not call xClose.
            file.pointee.pMethods = nil
            guard flags & SQLITE_OPEN_MAIN_DB != 0 else { return SQLITE_CANTOPEN }
            outFlags?.pointee = flags
            let store = Unmanaged<PageStore>.fromOpaque(context).takeUnretainedValue()
            return StoreFile.open(
                file, store: store, isWriter: flags & SQLITE_OPEN_READWRITE != 0)
        }
        vfs.xDelete = { _, _, _ in SQLITE_OK }
        vfs.xAccess = { _, _, _, result in
            result?.pointee = 0
            return SQLITE_OK
        }
        vfs.xFullPathname = { _, path, capacity, output in
            guard let path, let output else { return SQLITE_CANTOPEN }
            var index = 0
            while index < Int(capacity) {
                output[index] = path[index]
                if path[index] == 0 { return SQLITE_OK }
                index += 1
            }
            return SQLITE_CANTOPEN
        }
        // Time and randomness are constants, so that the bytes that SQLite writes never depend on which member runs it.
        vfs.xRandomness = { _, count, output in
            output?.update(repeating: 0, count: Int(count))
            return count
        }
        vfs.xSleep = { _, _ in 0 }
        vfs.xCurrentTime = { _, output in
            output?.pointee = 0
            return SQLITE_OK
        }
        vfs.xCurrentTimeInt64 = { _, output in
            output?.pointee = 0
            return SQLITE_OK
        }
        vfs.xGetLastError = { _, _, _ in 0 }
    }
}
