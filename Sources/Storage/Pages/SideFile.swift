// SideFile.swift: stores each database page's hash, and the index of the log entry that last changed the page.
// Belongs here: encoding and offsets of entries. Never here: handling a hash mismatch.
// Source of the layout: Docs.docc/Pages.md, "db.pages". The entry of page n is 16 bytes at offset (n - 1) * 16.

/// The file `db.pages`; its owner calls it from one thread at a time.
final class SideFile: @unchecked Sendable {
    // @unchecked Sendable: written only while opening or by the single running checkpoint; see FileClaim.
    static let entryBytes = 16
    /// The factor with which `mix` folds a page's index into its stored hash.
    ///
    /// A corrupt index then yields a wrong page hash, which the check of the whole database's hash detects at startup.
    private static let indexFactor: UInt64 = 0x9FB2_1C65_1E98_DF25
    /// Mixes an index into a hash; applying it again restores the original hash.
    static func mix(_ hash: UInt64, _ index: UInt64) -> UInt64 { hash ^ index &* indexFactor }

    private static let chunkEntries = 1 << 16

    private let file: any DiskFile

    init(file: any DiskFile) {
        self.file = file
    }

    func size() throws(StorageError) -> UInt64 {
        do { return try file.size() } catch { throw .disk(error) }
    }

    /// Reads the entries of pages 1 to `pageCount`, skipping entries past the end of the file.
    func load(
        pageCount: UInt32, _ each: (_ page: UInt32, _ index: UInt64, _ hash: UInt64) -> Void
    ) throws(StorageError) {
        var page: UInt32 = 1
        while page <= pageCount {
            let count = min(Self.chunkEntries, Int(pageCount - page) + 1)
            var bytes = [UInt8](repeating: 0, count: count * Self.entryBytes)
            do {
                try file.read(into: &bytes, at: UInt64(page - 1) * UInt64(Self.entryBytes))
            } catch {
                throw .disk(error)
            }
            bytes.withUnsafeBytes { all in
                for position in 0..<(all.count / Self.entryBytes) {
                    let offset = position * Self.entryBytes
                    let index = UInt64(
                        littleEndian: all.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
                    let mixed = UInt64(
                        littleEndian: all.loadUnaligned(
                            fromByteOffset: offset + 8, as: UInt64.self))
                    each(page + UInt32(position), index, Self.mix(mixed, index))
                }
            }
            page += UInt32(count)
        }
    }

    func write(
        _ entries: [(index: UInt64, hash: UInt64)], from page: UInt32
    ) throws(StorageError) {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(entries.count * Self.entryBytes)
        for (index, hash) in entries {
            bytes.append(index)
            bytes.append(Self.mix(hash, index))
        }
        do {
            try file.write(bytes, at: UInt64(page - 1) * UInt64(Self.entryBytes))
        } catch {
            throw .disk(error)
        }
    }

    func sync() throws(StorageError) {
        do { try file.sync() } catch { throw .disk(error) }
    }

    func truncate(pageCount: UInt32) throws(StorageError) {
        do {
            try file.truncate(to: UInt64(pageCount) * UInt64(Self.entryBytes))
        } catch {
            throw .disk(error)
        }
    }
}
