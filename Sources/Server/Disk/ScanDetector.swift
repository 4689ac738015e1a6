// ScanDetector.swift: recognizes sequential reads of a file by their cache misses, and says what to read ahead.
// Belongs here: the arithmetic. Never here: system calls (PacedDisk.swift).
// Why: the kernel's read-ahead queues megabytes at once, and every request of a WAL sync would wait behind them.

/// Follows several scans at once; each has at most two windows in flight.
struct ScanDetector {
    private struct Scan {
        /// The bytes that were last requested.
        var window: Range<UInt64>
        var lastMiss: UInt64
        var misses = 1

        var isBulk: Bool { window.count == ScanDetector.windowBytesMax }
    }

    /// The most recently advanced scan comes last.
    private var scans: [Scan] = []

    static let windowBytesMax: UInt64 = 256 << 10
    private static let pageBytes: UInt64 = 4096
    /// A scan may skip this much, because the pages of other tables lie between its own.
    private static let gapBytesMax: UInt64 = 64 << 10
    /// Fewer misses are probably one row with its overflow page.
    private static let missesMin = 3
    private static let scansMax = 32

    /// Records a cache miss; returns the bytes to read ahead, if any.
    mutating func missed(at offset: UInt64) -> Range<UInt64>? {
        let end = offset + Self.pageBytes
        guard let index = index(near: offset) else {
            if scans.count == Self.scansMax { scans.removeFirst() }
            scans.append(Scan(window: offset..<end, lastMiss: offset))
            return nil
        }
        var scan = scans.remove(at: index)
        defer { scans.append(scan) }
        // A long scan asks for its next window while the last is in flight. A short one may be a single large value.
        guard offset >= (scan.isBulk ? scan.window.lowerBound : scan.window.upperBound) else {
            return nil
        }
        scan.lastMiss = offset
        scan.misses = scan.misses + 1
        guard scan.misses >= Self.missesMin else {
            scan.window = offset..<end
            return nil
        }
        let start = max(end, scan.window.upperBound)
        scan.window = start..<start + min(4 * UInt64(scan.window.count), Self.windowBytesMax)
        return scan.window
    }

    /// Whether a read at this offset belongs to a scan that has reached its full speed.
    func isBulk(at offset: UInt64) -> Bool {
        scans.contains { $0.lastMiss == offset && $0.isBulk }
    }

    private func index(near offset: UInt64) -> Int? {
        scans.lastIndex { ($0.lastMiss..<$0.window.upperBound + Self.gapBytesMax).contains(offset) }
    }
}
