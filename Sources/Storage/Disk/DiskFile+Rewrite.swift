// DiskFile+Rewrite.swift: makes what a file was read as durable, also where there is no space to write it again.
// Belongs here: the proof that the disk has some bytes. Never here: which bytes matter (WAL/, Pages/).

extension DiskFile {
    /// Writes bytes over themselves, and syncs the file.
    ///
    /// If a sync had failed, the system may hold them as clean although the disk never got them. Where files are copied
    /// on write, to write them takes space. Without any they are synced, forgotten and read again instead: what comes
    /// back is what the disk has.
    ///
    /// - Throws: `full` if there is no space, and the disk has something else.
    func rewriteAndSync(_ bytes: [UInt8], at offset: UInt64) throws(DiskError) {
        do throws(DiskError) {
            try write(bytes, at: offset)
        } catch {
            guard case .full = error else { throw error }
            try sync()
            dropCache()
            var found = [UInt8](repeating: 0, count: bytes.count)
            try read(into: &found, at: offset)
            // Behind the end of a file there is nothing but zeroes.
            found += [UInt8](repeating: 0, count: bytes.count - found.count)
            guard found == bytes else { throw error }
            return
        }
        try sync()
    }
}
