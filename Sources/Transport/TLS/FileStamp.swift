// FileStamp.swift: detects that a file was modified or replaced.
// Belongs here: reading and comparing metadata. Never here: reloading (TLSContextSource, the server's JWTKeySource).

import Glibc

/// A file's inode, size and modification time, which stay equal until the file is written or replaced.
package struct FileStamp: Equatable, Sendable {
    /// A time since the Unix epoch.
    package typealias Time = (seconds: Int, nanoseconds: Int)

    private var inode: UInt64 = 0
    private var size: Int64 = 0
    private var seconds = 0
    private var nanoseconds = 0
    /// Whether the file's ctime was at least a second old when the stamp was taken; false if the file is missing.
    ///
    /// This uses the wall clock, so after the clock is set back a file is unsettled until the clock catches up.
    package private(set) var isSettled = false

    /// Reads the metadata of a file, taking `clock` as the current time; a missing file also has a valid stamp.
    package init(path: String, at clock: Time = FileStamp.now) {
        var info = stat()
        guard stat(path, &info) == 0 else { return }
        isSettled =
            (clock.seconds, clock.nanoseconds) >= (info.st_ctim.tv_sec + 1, info.st_ctim.tv_nsec)
        inode = UInt64(info.st_ino)
        size = Int64(info.st_size)
        seconds = info.st_mtim.tv_sec
        nanoseconds = info.st_mtim.tv_nsec
    }

    /// Compares the files' metadata, ignoring `isSettled`.
    package static func == (left: FileStamp, right: FileStamp) -> Bool {
        (left.inode, left.size, left.seconds, left.nanoseconds)
            == (right.inode, right.size, right.seconds, right.nanoseconds)
    }

    /// The current wall-clock time, comparable with file timestamps.
    package static var now: Time {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return (time.tv_sec, time.tv_nsec)
    }
}
