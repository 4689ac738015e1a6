// Disk.swift: the protocol through which Storage does all of its file I/O.
// Belongs here: what a file system must guarantee. Never here: formats (WAL/, Pages/), retries.
// Source: POSIX.1-2017 pread, pwrite, fdatasync, rename; a failed fsync is never retried.

import Glibc

/// The file system operations that Storage needs: access by path, positional reads and writes, explicit syncs.
///
/// `PosixDisk` implements it for real disks; tests and the simulator have their own implementations.
/// A method may be called from any thread. Nothing written is durable before `DiskFile.sync()`
/// (contents) and `syncDirectory` (names) have returned.
public protocol Disk: AnyObject, Sendable {
    /// Opens a file for reading and writing.
    ///
    /// - Throws: `DiskError.notFound` if it does not exist and `create` is false.
    func open(_ path: String, create: Bool) throws(DiskError) -> any DiskFile
    /// Whether a file or directory of that name exists.
    func exists(_ path: String) throws(DiskError) -> Bool
    /// The names in a directory, in ascending byte order, without "." and "..".
    func list(_ directory: String) throws(DiskError) -> [String]
    /// Creates a directory with mode 0700, unless it exists.
    func createDirectory(_ path: String) throws(DiskError)
    /// Removes a file or an empty directory, if it exists.
    func remove(_ path: String) throws(DiskError)
    /// Replaces `to` with `from`, atomically.
    func rename(_ from: String, to: String) throws(DiskError)
    /// Like `rename`, but returns false without a change if either is a link, or they are on different mounts.
    func renameIfLocal(_ from: String, to: String) throws(DiskError) -> Bool
    /// Makes the names in a directory durable.
    func syncDirectory(_ path: String) throws(DiskError)
    /// Bytes available to unprivileged users on the file system of `path`; `UInt64.max` if it does not report them.
    func freeBytes(_ path: String) throws(DiskError) -> UInt64
    /// Takes the exclusive lock that marks a data directory as in use; it is released if the process exits.
    ///
    /// - Throws: `DiskError.locked` if another process holds it.
    func lock(_ path: String) throws(DiskError) -> any DiskLock
}

extension Disk {
    /// Always renames; the default for disks without links or mounts.
    public func renameIfLocal(_ from: String, to: String) throws(DiskError) -> Bool {
        try rename(from, to: to)
        return true
    }
}

/// An open file, which is closed when the last reference is released.
public protocol DiskFile: AnyObject, Sendable {
    /// The path with which the file was opened, for error messages.
    var path: String { get }
    /// Nil if the file is not a real one.
    var identity: FileIdentity? { get }
    /// The length in bytes.
    func size() throws(DiskError) -> UInt64
    /// Reads at `offset`; returns the bytes read, fewer than asked only at the end of the file.
    func read(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64) throws(DiskError)
        -> Int
    /// Like `read`, but returns nil if the data is known not to be in the OS page cache.
    ///
    /// The disk is then asked for these bytes.
    func readUnlessSlow(
        into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64
    ) throws(DiskError) -> Int?
    /// Like `read`, but may call `whileWaiting` repeatedly while it waits for the disk; one caller at a time.
    func read(
        into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64, whileWaiting: () -> Void
    ) throws(DiskError) -> Int
    /// Advises the OS to read these bytes into its page cache, and does not wait for them.
    func prefetch(_ range: Range<UInt64>)
    /// Turns the OS's read-ahead off for this open file, for as long as `readUnlessSlow` can detect uncached data.
    func disableReadAhead()
    /// Writes all of `bytes` at `offset`, extending the file if need be.
    func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) throws(DiskError)
    /// Truncates the file, or extends it with zeros, to `size` bytes.
    func truncate(to size: UInt64) throws(DiskError)
    /// Preallocates `size` zero bytes in an empty file; returns false if the caller should write the zeros instead.
    func allocate(_ size: UInt64) throws(DiskError) -> Bool
    /// Advises the OS to evict the file's bytes from `offset` on from its page cache; does not affect durability.
    func dropCache(from offset: UInt64)
    /// Hands the written bytes to the device, which does not make them durable; an error counts as one of `sync`.
    ///
    /// - Parameter waits: whether to wait until it has taken these bytes, or only those of earlier calls.
    func writeBack(waits: Bool) throws(DiskError)

    /// Makes the contents durable (fdatasync); never retry after an error, which leaves the contents on disk unknown.
    func sync() throws(DiskError)
}

extension DiskFile {
    /// Nil, for files in memory.
    public var identity: FileIdentity? { nil }

    /// Always reads; the default for disks that cannot detect what is cached.
    public func readUnlessSlow(
        into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64
    ) throws(DiskError) -> Int? { try read(into: buffer, at: offset) }

    /// Blocks without calling `whileWaiting`.
    public func read(
        into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64, whileWaiting: () -> Void
    ) throws(DiskError) -> Int { try read(into: buffer, at: offset) }

    /// Does nothing; the default for disks without a page cache.
    public func prefetch(_ range: Range<UInt64>) {}

    /// Does nothing; the default for disks without a page cache.
    public func disableReadAhead() {}

    /// Returns false, so that the caller writes the zeros.
    public func allocate(_ size: UInt64) throws(DiskError) -> Bool { false }

    /// Does nothing; the default for disks without a page cache.
    public func dropCache(from offset: UInt64) {}

    /// Advises the OS to evict the whole file from its page cache.
    public func dropCache() { dropCache(from: 0) }

    /// Does nothing; the default for disks without a page cache.
    public func writeBack(waits: Bool) throws(DiskError) {}
}

/// Held while a data directory is in use; unlocked when the last reference is released.
public protocol DiskLock: AnyObject, Sendable {}

/// The failure of a disk operation, with the affected path.
public enum DiskError: Error, Equatable, Sendable {
    /// No such file or directory.
    case notFound(path: String)
    /// The file system or the quota is full (ENOSPC, EDQUOT).
    case full(path: String)
    /// Permission denied (EACCES, EPERM).
    case denied(path: String, operation: String)
    /// The file system is mounted read-only (EROFS).
    case readOnly(path: String)
    /// Another process holds the lock.
    case locked(path: String)
    /// Any other failure; `code` is the errno.
    case failed(path: String, operation: String, code: Int32)
}

extension DiskError {
    /// Whether the process or system is out of file descriptors, which is temporary if client connections hold them.
    var isOutOfDescriptors: Bool {
        guard case .failed(_, _, let code) = self else { return false }
        return code == EMFILE || code == ENFILE
    }

    /// Whether the device failed to read or write (EIO).
    public var isMediaError: Bool {
        guard case .failed(_, _, let code) = self else { return false }
        return code == EIO
    }

    /// Whether the file system does not support the call, such as locking on some network shares.
    public var isUnsupported: Bool {
        guard case .failed(_, _, let code) = self else { return false }
        return [ENOLCK, EINVAL, EOPNOTSUPP, ENOSYS].contains(code)
    }

    /// Whether the path is a directory where a file was expected (EISDIR).
    public var isDirectoryError: Bool {
        guard case .failed(_, _, let code) = self else { return false }
        return code == EISDIR
    }

    static func isDirectory(_ path: String) -> DiskError {
        .failed(path: path, operation: "open", code: EISDIR)
    }

    /// Whether the same call may succeed later, because only disk space or file descriptors ran out.
    public var isTransient: Bool {
        if case .full = self { return true }
        return isOutOfDescriptors
    }
}
