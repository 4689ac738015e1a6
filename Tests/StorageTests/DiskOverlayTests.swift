// DiskOverlayTests.swift: the overlay behaves like a disk, and the real one below it stays as it was.
// Belongs here: OverlayDisk beside PosixDisk. Elsewhere: commands on a read-only mount (Conformance/test_layout.py).

import Storage
import Testing

@Suite struct DiskOverlayTests {
    private static func contents(_ file: any DiskFile) throws -> [UInt8] {
        var bytes = [UInt8](repeating: 0xee, count: 40_000)
        try file.read(into: &bytes, at: 0)
        return bytes
    }

    @Test("overlay: writes and truncations read back as from a real file, which stays unchanged")
    func bytes() throws {
        let folder = try TemporaryDirectory()
        let real = PosixDisk(skipsSync: true)
        let original = (0..<10_000).map { UInt8(truncatingIfNeeded: $0 &* 7) }
        let below = try real.open("\(folder.path)/below", create: true)
        let model = try real.open("\(folder.path)/model", create: true)
        for file in [below, model] { try file.write(original, at: 0) }
        let overlay = try OverlayDisk().open(below.path, create: false)
        for step in 1...200 {
            let offset = UInt64(step * 7919 % 20_000)
            for file in [overlay, model] {
                if step % 5 == 0 {
                    try file.truncate(to: offset)
                } else {
                    try file.write(Array(repeating: UInt8(step), count: step * 37), at: offset)
                }
            }
            try #require(try Self.contents(overlay) == Self.contents(model), "step \(step)")
        }
        #expect(try Self.contents(below) == original)
    }

    @Test("overlay: names come and go in memory only, and a running server is noticed")
    func names() throws {
        let folder = try TemporaryDirectory()
        let real = PosixDisk(skipsSync: true)
        let overlay = OverlayDisk()
        let path = folder.path
        try real.open("\(path)/a", create: true).write([1], at: 0)
        try overlay.createDirectory("\(path)/d")
        try overlay.rename("\(path)/a", to: "\(path)/d/b")
        _ = try overlay.lock("\(path)/LOCK")
        #expect(try overlay.list(path) == ["d"])
        #expect(try Self.contents(overlay.open("\(path)/d/b", create: false)) == [1])
        #expect(try real.list(path) == ["a"])
        let lock = try real.lock("\(path)/LOCK")
        #expect(throws: DiskError.locked(path: "\(path)/LOCK")) {
            try overlay.lock("\(path)/LOCK")
        }
        withExtendedLifetime(lock) {}
    }
}
