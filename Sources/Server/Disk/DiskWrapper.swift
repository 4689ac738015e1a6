// DiskWrapper.swift: the operations that a wrapper around another disk passes on unchanged.
// Belongs here: forwarding. Never here: what a wrapper does with its files (TimedDisk.swift, PacedDisk.swift).

internal import Storage

/// A disk that differs from `disk` only in the files that it opens.
protocol DiskWrapper: Disk {
    var disk: any Disk { get }
}

extension DiskWrapper {
    func exists(_ path: String) throws(DiskError) -> Bool { try disk.exists(path) }
    func list(_ directory: String) throws(DiskError) -> [String] { try disk.list(directory) }
    func createDirectory(_ path: String) throws(DiskError) { try disk.createDirectory(path) }
    func remove(_ path: String) throws(DiskError) { try disk.remove(path) }
    func rename(_ from: String, to: String) throws(DiskError) { try disk.rename(from, to: to) }
    func renameIfLocal(_ from: String, to: String) throws(DiskError) -> Bool {
        try disk.renameIfLocal(from, to: to)
    }
    func syncDirectory(_ path: String) throws(DiskError) { try disk.syncDirectory(path) }
    func freeBytes(_ path: String) throws(DiskError) -> UInt64 { try disk.freeBytes(path) }
    func lock(_ path: String) throws(DiskError) -> any DiskLock { try disk.lock(path) }
}
