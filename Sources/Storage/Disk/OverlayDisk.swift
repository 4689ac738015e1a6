// OverlayDisk.swift: the real file system with every change kept in memory, for code that must only read.
// Belongs here: names and bytes that were changed in memory. Never here: formats, or a write to the real disk.
// Opening a store runs crash recovery, which writes. With this disk, that also works on a read-only mount.

import Synchronization

/// A view of the file system that never writes to it.
public final class OverlayDisk: Disk {
    private enum Entry {
        case file(OverlayFile)
        case directory
        case removed
    }

    private let base = PosixDisk()
    /// Paths that were opened, created or removed.
    private let entries = Mutex<[String: Entry]>([:])

    private let takesLocks: Bool

    /// Creates an overlay with no changes; `takesLocks` is false in a process that already holds the real locks.
    public init(takesLocks: Bool = true) { self.takesLocks = takesLocks }

    private subscript(path: String) -> Entry? {
        get { entries.withLock { $0[path] } }
        set { entries.withLock { $0[path] = newValue } }
    }

    /// Opens the real file for reading, or creates one in memory.
    public func open(_ path: String, create: Bool) throws(DiskError) -> any DiskFile {
        try file(path, create: create)
    }

    private func file(_ path: String, create: Bool) throws(DiskError) -> OverlayFile {
        if case .file(let file) = self[path] { return file }
        let alreadyExists = try exists(path)
        guard alreadyExists || create else { throw .notFound(path: path) }
        if case .directory = self[path] { throw .isDirectory(path) }
        let real = alreadyExists ? try base.openForReading(path) : nil
        // Opening a directory read-only succeeds; only a read detects it.
        var first: [UInt8] = [0]
        do throws(DiskError) {
            try real?.read(into: &first, at: 0)
        } catch {
            if error.isDirectoryError { throw error }
        }
        let file = try OverlayFile(path: path, over: real)
        self[path] = .file(file)
        return file
    }

    /// Whether the name exists after the changes in memory.
    public func exists(_ path: String) throws(DiskError) -> Bool {
        switch self[path] {
        case .file, .directory: true
        case .removed: false
        case nil: try base.exists(path)
        }
    }

    /// Lists a directory as it appears after the changes in memory.
    public func list(_ directory: String) throws(DiskError) -> [String] {
        var names: Set<String> = []
        if case .directory = self[directory] {} else { names = Set(try base.list(directory)) }
        for (path, entry) in entries.withLock({ $0 }) where path.hasPrefix("\(directory)/") {
            let name = String(path.dropFirst(directory.count + 1))
            guard !name.contains("/") else { continue }
            if case .removed = entry { names.remove(name) } else { names.insert(name) }
        }
        return names.sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
    }

    /// Creates a directory in memory.
    public func createDirectory(_ path: String) throws(DiskError) {
        if try !exists(path) { self[path] = .directory }
    }

    /// Marks a path as removed, in memory only.
    public func remove(_ path: String) throws(DiskError) {
        self[path] = .removed
    }

    /// Renames a file in memory.
    public func rename(_ from: String, to: String) throws(DiskError) {
        self[to] = .file(try file(from, create: false))
        self[from] = .removed
    }

    /// Does nothing, because changes are never durable.
    public func syncDirectory(_ path: String) throws(DiskError) {}

    /// Reports unlimited space, because changes stay in memory.
    public func freeBytes(_ path: String) throws(DiskError) -> UInt64 { .max }

    /// Takes a shared lock on the lock file, or does nothing if there is no such file.
    ///
    /// Locking fails while a server is running, and no server can start while the lock is held.
    public func lock(_ path: String) throws(DiskError) -> any DiskLock {
        guard takesLocks, try base.exists(path) else { return NoLock() }
        return try base.lockForReading(path)
    }
}

private final class NoLock: DiskLock {}

/// Blocks written in memory, layered over an optional real file.
private final class OverlayFile: DiskFile {
    private struct State {
        var size: UInt64
        /// The length of the real file's prefix that is still visible; truncation lowers it.
        var realSize: UInt64
        var blocks: [UInt64: [UInt8]] = [:]
    }

    private static let blockBytes: UInt64 = 4096

    let path: String
    private let real: (any DiskFile)?
    private let state: Mutex<State>

    init(path: String, over real: (any DiskFile)?) throws(DiskError) {
        self.path = path
        self.real = real
        let size = try real?.size() ?? 0
        state = Mutex(State(size: size, realSize: size))
    }

    func size() throws(DiskError) -> UInt64 { state.withLock { $0.size } }

    func read(
        into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64
    ) throws(DiskError) -> Int {
        let current = state.withLock { $0 }
        guard offset < current.size, !buffer.isEmpty else { return 0 }
        let end = min(current.size, offset + UInt64(buffer.count))
        var filled = 0
        if let real, offset < current.realSize {
            let part = buffer.prefix(Int(min(end, current.realSize) - offset))
            filled = try real.read(into: UnsafeMutableRawBufferPointer(rebasing: part), at: offset)
        }
        buffer[filled..<Int(end - offset)].initializeMemory(as: UInt8.self, repeating: 0)
        Self.forEachBlock(offset..<end) { number, inBlock, inBuffer in
            guard let block = current.blocks[number] else { return }
            UnsafeMutableRawBufferPointer(rebasing: buffer[inBuffer]).copyBytes(
                from: block[inBlock])
        }
        return Int(end - offset)
    }

    func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) throws(DiskError) {
        let end = offset + UInt64(bytes.count)
        try Self.forEachBlock(offset..<end) { (number, inBlock, inBuffer) throws(DiskError) in
            var block = [UInt8](repeating: 0, count: Int(Self.blockBytes))
            try read(into: &block, at: number * Self.blockBytes)
            block += repeatElement(0, count: Int(Self.blockBytes) - block.count)
            block.replaceSubrange(inBlock, with: bytes[inBuffer])
            state.withLock { [block] in
                $0.blocks[number] = block
                $0.size = max($0.size, number * Self.blockBytes + UInt64(inBlock.upperBound))
            }
        }
    }

    func truncate(to size: UInt64) throws(DiskError) {
        state.withLock {
            $0.size = size
            $0.realSize = min($0.realSize, size)
            $0.blocks = $0.blocks.filter { $0.key * Self.blockBytes < size }
            let rest = Int(size % Self.blockBytes)
            $0.blocks[size / Self.blockBytes]?.replaceSubrange(
                rest..., with: repeatElement(0, count: Int(Self.blockBytes) - rest))
        }
    }

    func allocate(_ size: UInt64) throws(DiskError) -> Bool {
        try truncate(to: size)
        return true
    }

    func sync() throws(DiskError) {}

    /// Calls `body` for each block that `range` touches.
    ///
    /// It passes the block's number and the overlap, first relative to the block and then relative to `range`.
    private static func forEachBlock<Failure: Error>(
        _ range: Range<UInt64>, _ body: (UInt64, Range<Int>, Range<Int>) throws(Failure) -> Void
    ) throws(Failure) {
        var offset = range.lowerBound
        while offset < range.upperBound {
            let start = Int(offset % blockBytes)
            let count = min(Int(blockBytes) - start, Int(range.upperBound - offset))
            let done = Int(offset - range.lowerBound)
            try body(offset / blockBytes, start..<start + count, done..<done + count)
            offset += UInt64(count)
        }
    }
}
