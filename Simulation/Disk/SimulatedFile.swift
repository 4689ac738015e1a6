// SimulatedFile.swift: a file's contents, both as reads see them and as they survive a power loss.
// Belongs here: bytes, sectors, durability. Never here: names and faults (SimulatedDisk.swift).
// Model: after a power loss, each unsynced sector has either its old or its new contents. Old contents are kept in an
// undo list, so a sync copies nothing and a power loss restores only dirty sectors. A failed sync marks its sectors
// clean, as Linux does: no later sync persists them unless they are written again.

final class SimulatedInode {
    static let sectorBytes = 512

    private var bytes: UnsafeMutableRawPointer
    private var capacity: Int
    private(set) var size = 0
    /// The size at the last sync; a power loss leaves either this or `size`.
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

    init() {
        capacity = 4096
        bytes = .allocate(byteCount: capacity, alignment: 16)
        bytes.initializeMemory(as: UInt8.self, repeating: 0, count: capacity)
    }

    deinit {
        bytes.deallocate()
    }

    func read(into buffer: UnsafeMutableRawBufferPointer, at offset: Int) -> Int {
        let from = min(offset, size)
        let count = min(buffer.count, size - from)
        buffer.copyMemory(from: UnsafeRawBufferPointer(start: bytes + from, count: count))
        return count
    }

    func write(_ source: UnsafeRawBufferPointer, at offset: Int) {
        guard !source.isEmpty, let base = source.baseAddress else { return }
        let end = offset + source.count
        reserve(end)
        note(offset..<end)
        hideCorruption(within: offset..<end)
        (bytes + offset).copyMemory(from: base, byteCount: source.count)
        size = max(size, end)
    }

    func truncate(to newSize: Int) {
        reserve(newSize)
        if newSize < size {
            note(newSize..<size)
            hideCorruption(within: newSize..<size)
            (bytes + newSize).initializeMemory(
                as: UInt8.self, repeating: 0, count: size - newSize)
        }
        size = newSize
    }

    func sync() {
        forgetUndo()
        overwrittenCorruptRanges.removeAll()
        durableSize = size
    }

    /// Simulates a failed sync: the dirty sectors stay readable but may never become durable.
    func failSync() {
        for (position, sector) in undoSectors.enumerated() {
            let from = position * Self.sectorBytes
            failedSectors.append((sector, Array(undoBytes[from..<from + Self.sectorBytes])))
        }
        for sector in freshSectors { failedSectors.append((sector, [])) }
        forgetUndo()
        restoreCorruption()
    }

    private func forgetUndo() {
        undoSectors.removeAll(keepingCapacity: true)
        undoBytes.removeAll(keepingCapacity: true)
        freshSectors.removeAll(keepingCapacity: true)
        round += 1
    }

    /// Simulates a power loss; `survives` decides whether each unsynced sector keeps its new contents.
    func losePower(_ survives: () -> Bool) {
        let keepsSize = size == durableSize || survives()
        if !keepsSize {
            reserve(durableSize)
            size = durableSize
        }
        for (position, sector) in undoSectors.enumerated() {
            guard sector * Self.sectorBytes < size else { continue }
            if survives(), keepsSize || sector * Self.sectorBytes < durableSize { continue }
            restore(sector, from: position)
        }
        for sector in freshSectors where !survives() {
            let from = sector * Self.sectorBytes
            guard from < capacity else { continue }
            (bytes + from).initializeMemory(
                as: UInt8.self, repeating: 0, count: min(Self.sectorBytes, capacity - from))
        }
        for (sector, previous) in failedSectors where !survives() {
            let from = sector * Self.sectorBytes
            guard from < size else { continue }
            let held = previous.isEmpty ? [UInt8](repeating: 0, count: Self.sectorBytes) : previous
            (bytes + from).copyMemory(from: held, byteCount: Self.sectorBytes)
        }
        failedSectors.removeAll()
        restoreCorruption()
        clearBeyondSize()
        sync()
    }

    /// Flips bits in place, as if on the medium; the saved durable contents of an unsynced sector stay unchanged.
    func flip(_ offset: Int, mask: UInt8) {
        precondition(offset < size, "no byte \(offset) in \(size)")
        bytes.storeBytes(
            of: bytes.load(fromByteOffset: offset, as: UInt8.self) ^ mask, toByteOffset: offset,
            as: UInt8.self)
        markCorrupt(offset..<offset + 1)
    }

    /// Marks a range as corrupt until a single write or truncation covers all of it.
    func markCorrupt(_ range: Range<Int>) { corruptRanges.append(range) }

    private func hideCorruption(within range: Range<Int>) {
        guard !corruptRanges.isEmpty else { return }
        func isWritten(_ corruptRange: Range<Int>) -> Bool {
            range.lowerBound <= corruptRange.lowerBound
                && corruptRange.upperBound <= range.upperBound
        }
        overwrittenCorruptRanges += corruptRanges.filter(isWritten)
        corruptRanges.removeAll(where: isWritten)
    }

    private func restoreCorruption() {
        corruptRanges += overwrittenCorruptRanges
        overwrittenCorruptRanges.removeAll()
    }

    private func restore(_ sector: Int, from position: Int) {
        undoBytes.withUnsafeBytes { undo in
            guard let base = undo.baseAddress else { return }
            (bytes + sector * Self.sectorBytes).copyMemory(
                from: base + position * Self.sectorBytes, byteCount: Self.sectorBytes)
        }
    }

    private func clearBeyondSize() {
        guard size < capacity else { return }
        (bytes + size).initializeMemory(as: UInt8.self, repeating: 0, count: capacity - size)
    }

    private func note(_ range: Range<Int>) {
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
            undoBytes.append(
                contentsOf: UnsafeRawBufferPointer(
                    start: bytes + sector * Self.sectorBytes, count: Self.sectorBytes))
        }
    }

    private func reserve(_ count: Int) {
        guard count > capacity else { return }
        let sectors = (count + Self.sectorBytes - 1) / Self.sectorBytes
        let grown = max(2 * capacity, sectors * Self.sectorBytes)
        let larger = UnsafeMutableRawPointer.allocate(byteCount: grown, alignment: 16)
        larger.copyMemory(from: bytes, byteCount: capacity)
        (larger + capacity).initializeMemory(as: UInt8.self, repeating: 0, count: grown - capacity)
        bytes.deallocate()
        bytes = larger
        capacity = grown
    }
}
