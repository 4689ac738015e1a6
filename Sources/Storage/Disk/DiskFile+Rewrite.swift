// DiskFile+Rewrite.swift: makes bytes that were read from a file durable, even if the disk is full.
// Belongs here: ensuring that given bytes are on the disk. Never here: which bytes need it (WAL/, Pages/).

extension DiskFile {
    /// Rewrites bytes in place and syncs the file.
    ///
    /// After a failed fsync, the OS may mark cached pages as clean although they never reached the disk, so bytes that
    /// were read are not necessarily durable. On a full copy-on-write file system even rewriting them fails. The file
    /// is then synced, evicted from the cache and read back, to verify that the bytes are on the disk.
    ///
    /// - Throws: `full` if there is no free space and the bytes on the disk differ.
    func rewriteAndSync(_ bytes: [UInt8], at offset: UInt64) throws(DiskError) {
        do throws(DiskError) {
            try write(bytes, at: offset)
        } catch {
            guard case .full = error else { throw error }
            try sync()
            dropCache()
            var found = [UInt8](repeating: 0, count: bytes.count)
            try read(into: &found, at: offset)
            // Bytes past the end of the file count as zeros.
            found += [UInt8](repeating: 0, count: bytes.count - found.count)
            guard found == bytes else { throw error }
            return
        }
        try sync()
    }
}
