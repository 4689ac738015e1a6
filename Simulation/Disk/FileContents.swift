// FileContents.swift: a file's contents, both as reads see them and as they survive a power loss.
// Belongs here: bytes, sectors, durability. Never here: names (FileTree.swift), failures (FaultInjector.swift).
// Model: after a power loss, each unsynced sector has either its old or its new contents. Old contents are kept in an
// undo list, so a sync copies nothing and a power loss restores only dirty sectors. A failed sync marks its sectors
// clean, as Linux does: no later sync persists them unless they are written again.

import Glibc

struct FileContents {
    private static let sectorBytes = 512
    /// The unit that the kernel reads before it writes a part of it.
    private static let blockBytes = 4096

    /// A whole number of sectors, with zeros from `size` on.
    private var bytes: [UInt8] = []
    private(set) var size = 0
    /// The size at the last sync.
    private var durableSize = 0
    /// Sectors written since the last sync; `undoBytes` holds their durable contents.
    private var undoSectors: [Int] = []
    private var undoBytes: [UInt8] = []
    /// Sectors written since the last sync that have no durable contents yet.
    private var freshSectors: [Int] = []
    /// Sectors whose sync failed, with their durable contents (empty if there are none).
    private var failedSectors: [(sector: Int, bytes: [UInt8])] = []
    /// Byte ranges that differ from what was last written.
    private(set) var corruptRanges: [Range<Int>] = []
    /// Corrupt ranges overwritten since the last sync; a power loss or a failed sync makes them corrupt again.
    private var overwrittenCorruptRanges: [Range<Int>] = []
    /// For each sector, the sync `round` in which it was last marked dirty.
    private var notedIn: [UInt32] = []
    private var round: UInt32 = 1
    private var unreadableBlocks: [Range<Int>] = []

    var allBytes: [UInt8] { Array(bytes[..<size]) }

    /// Returns the number of bytes read, or nil if one of them is unreadable.
    func read(into buffer: UnsafeMutableRawBufferPointer, at offset: Int) -> Int? {
        let range = (offset..<offset + buffer.count).clamped(to: 0..<size)
        guard !unreadableBlocks.contains(where: { $0.overlaps(range) }) else { return nil }
        bytes.withUnsafeBytes { buffer.copyMemory(from: .init(rebasing: $0[range])) }
        return range.count
    }

    /// Whether a write would succeed; it fails if it covers only a part of an unreadable block.
    func isWritable(_ range: Range<Int>) -> Bool {
        !unreadableBlocks.contains { $0.overlaps(range) && range.clamped(to: $0) != $0 }
    }

    mutating func write(_ source: UnsafeRawBufferPointer, at offset: Int) {
        guard !source.isEmpty else { return }
        let range = offset..<offset + source.count
        reserve(range.upperBound)
        note(range)
        hideCorruption(within: range)
        unreadableBlocks.removeAll { range.clamped(to: $0) == $0 }
        bytes.withUnsafeMutableBytes {
            UnsafeMutableRawBufferPointer(rebasing: $0[range]).copyMemory(from: source)
        }
        size = max(size, range.upperBound)
    }

    mutating func truncate(to newSize: Int) {
        reserve(newSize)
        if newSize < size {
            note(newSize..<size)
            hideCorruption(within: newSize..<size)
            zero(newSize..<size)
        }
        size = newSize
    }

    mutating func sync() {
        forgetUndo()
        overwrittenCorruptRanges.removeAll()
        durableSize = size
    }

    /// Simulates a failed sync: the dirty sectors stay readable but may never become durable.
    mutating func failSync() {
        for (position, sector) in undoSectors.enumerated() {
            failedSectors.append((sector, Array(undoBytes[Self.range(of: position)])))
        }
        for sector in freshSectors { failedSectors.append((sector, [])) }
        forgetUndo()
        restoreCorruption()
    }

    private mutating func forgetUndo() {
        undoSectors.removeAll(keepingCapacity: true)
        undoBytes.removeAll(keepingCapacity: true)
        freshSectors.removeAll(keepingCapacity: true)
        round += 1
    }

    /// Evicts the clean sectors from the page cache, so that reads no longer see what a sync failed to persist.
    mutating func dropCache() {
        guard size == durableSize, !failedSectors.isEmpty else { return }
        for (sector, durable) in failedSectors { restore(sector, to: durable[...]) }
        zero(size..<bytes.count)
    }

    /// Ensures that no power loss keeps what a sync failed to persist.
    mutating func discardFailedSectors() {
        guard !failedSectors.isEmpty else { return }
        for (sector, durable) in failedSectors { restore(sector, to: durable[...]) }
        failedSectors.removeAll()
        zero(max(size, durableSize)..<bytes.count)
    }

    /// Simulates a power loss; `survives` decides whether the new size and each unsynced sector are kept.
    ///
    /// - Parameter sizeFollowsData: what happens if the new size is lost. If true, an extended file ends with its last
    ///   surviving sector, and a truncated one gets its tail back. If false, the file has its old size, and the tail
    ///   may have holes.
    mutating func losePower(sizeFollowsData: Bool, _ survives: () -> Bool) {
        guard
            size != durableSize || undoSectors.count + freshSectors.count + failedSectors.count > 0
        else { return }
        let newSize = size
        if size != durableSize, !survives() { size = durableSize }
        let restoresTail = sizeFollowsData && newSize < size
        var survivingEnd = 0
        for (position, sector) in undoSectors.enumerated() where sector * Self.sectorBytes < size {
            let end = Self.range(of: sector).upperBound
            if survives(), !restoresTail || end <= newSize {
                survivingEnd = max(survivingEnd, end)
            } else {
                restore(sector, to: undoBytes[Self.range(of: position)])
            }
        }
        for range in freshSectors.lazy.map(Self.range) {
            if survives() {
                survivingEnd = max(survivingEnd, range.upperBound)
            } else {
                zero(range)
            }
        }
        if sizeFollowsData { size = max(size, min(survivingEnd, newSize)) }
        for (sector, durable) in failedSectors where !survives() {
            restore(sector, to: durable[...])
        }
        failedSectors.removeAll()
        restoreCorruption()
        zero(size..<bytes.count)
        sync()
    }

    /// Flips a bit both in the page cache and on the medium.
    mutating func flip(bit: Int, at offset: Int) {
        precondition(offset < size, "no byte \(offset) in \(size)")
        let (sector, rest) = offset.quotientAndRemainder(dividingBy: Self.sectorBytes)
        bytes[offset] ^= 1 << bit
        if let position = undoSectors.firstIndex(of: sector) {
            undoBytes[position * Self.sectorBytes + rest] ^= 1 << bit
        }
        if let position = failedSectors.firstIndex(where: {
            $0.sector == sector && !$0.bytes.isEmpty
        }) {
            failedSectors[position].bytes[rest] ^= 1 << bit
        }
        markCorrupt(offset..<offset + 1)
    }

    /// Makes the blocks that overlap `range` unreadable, until each is written as a whole.
    mutating func spoil(_ range: Range<Int>) {
        precondition(range.upperBound <= size, "no bytes \(range) in \(size)")
        let first = range.lowerBound / Self.blockBytes * Self.blockBytes
        for start in stride(from: first, to: range.upperBound, by: Self.blockBytes) {
            unreadableBlocks.append(start..<start + Self.blockBytes)
        }
    }

    /// Marks a range as corrupt until a single write or truncation covers all of it.
    mutating func markCorrupt(_ range: Range<Int>) { corruptRanges.append(range) }

    private mutating func hideCorruption(within range: Range<Int>) {
        guard !corruptRanges.isEmpty else { return }
        func isWritten(_ corruptRange: Range<Int>) -> Bool {
            range.lowerBound <= corruptRange.lowerBound
                && corruptRange.upperBound <= range.upperBound
        }
        overwrittenCorruptRanges += corruptRanges.filter(isWritten)
        corruptRanges.removeAll(where: isWritten)
    }

    private mutating func restoreCorruption() {
        corruptRanges += overwrittenCorruptRanges
        overwrittenCorruptRanges.removeAll()
    }

    private static func range(of sector: Int) -> Range<Int> {
        sector * sectorBytes..<(sector + 1) * sectorBytes
    }

    private mutating func restore(_ sector: Int, to durable: ArraySlice<UInt8>) {
        guard !durable.isEmpty else { return zero(Self.range(of: sector)) }
        bytes.replaceSubrange(Self.range(of: sector), with: durable)
    }

    private mutating func zero(_ range: Range<Int>) {
        bytes.withUnsafeMutableBytes {
            guard let base = $0.baseAddress else { return }
            memset(base + range.lowerBound, 0, range.count)
        }
    }

    private mutating func note(_ range: Range<Int>) {
        guard !range.isEmpty else { return }
        let first = range.lowerBound / Self.sectorBytes
        let last = (range.upperBound - 1) / Self.sectorBytes
        if notedIn.count <= last {
            notedIn.append(contentsOf: repeatElement(0, count: last + 1 - notedIn.count))
        }
        for sector in first...last where notedIn[sector] != round {
            notedIn[sector] = round
            if let position = failedSectors.firstIndex(where: { $0.sector == sector }) {
                // After a failed sync the durable contents differ from `bytes`, so use the saved copy.
                let held = failedSectors.remove(at: position).bytes
                if held.isEmpty { freshSectors.append(sector) } else { undoSectors.append(sector) }
                undoBytes += held
                continue
            }
            guard sector * Self.sectorBytes < durableSize else {
                freshSectors.append(sector)
                continue
            }
            undoSectors.append(sector)
            undoBytes += bytes[Self.range(of: sector)]
        }
    }

    private mutating func reserve(_ count: Int) {
        guard count > bytes.count else { return }
        let sectors = (count + Self.sectorBytes - 1) / Self.sectorBytes
        let zeros = [UInt8](repeating: 0, count: sectors * Self.sectorBytes - bytes.count)
        if bytes.isEmpty { bytes = zeros } else { bytes += zeros }
    }
}
