// FileIdentity.swift: tells whether a path still leads to a file that is open.
// Belongs here: device and inode numbers. Never here: contents or times.

import Glibc

/// The device and inode of a file, which a rename keeps and a copy does not.
public struct FileIdentity: Equatable, Sendable {
    private let device: UInt64
    private let inode: UInt64

    /// Nil if the path cannot be followed.
    package init?(path: String) { self.init { stat(path, &$0) } }

    init?(descriptor: Int32) { self.init { fstat(descriptor, &$0) } }

    private init?(reading read: (inout stat) -> Int32) {
        var status = stat()
        guard read(&status) == 0 else { return nil }
        device = UInt64(status.st_dev)
        inode = UInt64(status.st_ino)
    }
}
