// DiskSpaceTests.swift: what is free, and which paths take their space from each other.
// Belongs here: PosixDisk.freeBytes, sharesSpace. Never here: what has to stay free (BackupTests).

import Testing

@testable import Storage

@Suite struct DiskSpaceTests {
    @Test("space: two looks at one file system differ by a segment of the log at most")
    func amounts() {
        let segment = UInt64(LogLimits.segmentBytes)
        let free: UInt64 = 1 << 40
        #expect(PosixDisk.mayBeSameFileSystem(free, free))
        #expect(PosixDisk.mayBeSameFileSystem(free, free - segment))
        #expect(PosixDisk.mayBeSameFileSystem(free - segment, free))
        #expect(!PosixDisk.mayBeSameFileSystem(free, free - segment - 1))
        #expect(PosixDisk.mayBeSameFileSystem(0, 0))
    }

    @Test("space: a directory shares it with the one above, not with another file system")
    func paths() throws {
        let directory = try TemporaryDirectory()
        let disk = PosixDisk()
        #expect(disk.sharesSpace(directory.path, with: "/tmp"))
        #expect(!disk.sharesSpace(directory.path, with: "/proc"))
        // What can't be told is taken for the worse.
        #expect(disk.sharesSpace(directory.path, with: directory.path + "/missing"))
    }

    // Without this, a node on ramfs ends with "no space left on device".
    @Test("space: a file system that counts no blocks is not full")
    func uncounted() throws {
        #expect(try PosixDisk().freeBytes("/proc") == .max)
    }
}
