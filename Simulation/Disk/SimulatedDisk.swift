// SimulatedDisk.swift: one member's in-memory file system, with lost writes, torn writes and I/O errors.
// Belongs here: names, power loss, faults. Never here: file contents (SimulatedFile.swift), fault timing (Faults/).
// Source: POSIX.1-2017 and ext4: syncing a directory makes its entries durable, syncing a file its contents.

import Glibc
import Storage

/// A simulated disk, which outlives processes; `powerLost` and `processEnded` invalidate open files.
final class SimulatedDisk: Disk, @unchecked Sendable {
    // @unchecked Sendable: the world runs on one thread, and only the world uses the disk.
    fileprivate enum Node {
        case file(SimulatedInode)
        case directory
    }

    private struct NameChange {
        var directory: String
        var removed: String?
        var added: (name: String, node: Node)?

        func apply(to names: inout [String: Node]) {
            if let removed { names[removed] = nil }
            if let added { names[added.name] = added.node }
        }
    }

    var faults = DiskFaults() {
        didSet {
            isSuspect = isSuspect || faults.hasErrors
            mayHaveWrongBytes = mayHaveWrongBytes || faults.affectsWrites
            syncMicrosecondsMax = max(syncMicrosecondsMax, faults.syncMicroseconds)
        }
    }
    /// The highest `faults.syncMicroseconds` set so far.
    private(set) var syncMicrosecondsMax: UInt64 = 0
    /// Whether errors or a capacity limit were ever enabled, or a bit was flipped.
    private var isSuspect = false
    /// Whether a bit was flipped, or writes were ever faulty; read errors leave the stored bytes intact.
    private(set) var mayHaveWrongBytes = false
    /// Whether the disk has never been faulty and no power loss is pending; a slow disk counts as healthy.
    var isHealthy: Bool { !isSuspect && operationsLeft == nil }
    /// The number of mutations that succeed before the power fails; nil if no power loss is pending.
    var operationsLeft: Int?
    /// Called once, at the first mutation that fails because the power is off.
    var onPowerLoss: (() -> Void)?
    private(set) var hasLostPower = false
    private(set) var reads = 0
    var counter: FaultCounter
    private var random: RandomStream
    private var names: [String: Node] = [:]
    private var durableNames: [String: Node] = [:]
    private var unsynced: [NameChange] = []
    private var locks: [String] = []
    /// Incremented when a process exits, to invalidate its open files and locks.
    fileprivate private(set) var generation = 0

    init(random: RandomStream, counter: FaultCounter) {
        self.random = random
        self.counter = counter
    }

    // MARK: fault injection and inspection

    /// Closes the process's files and locks; its unsynced writes stay in the page cache.
    func processEnded() {
        generation += 1
        locks.removeAll()
        operationsLeft = nil
        onPowerLoss = nil
    }

    /// Simulates a power loss; `loss` decides which unsynced changes survive.
    func powerLost(_ loss: PowerLoss) {
        processEnded()
        hasLostPower = true
        var survivors = durableNames
        for change in unsynced where survives(loss) { change.apply(to: &survivors) }
        unsynced.removeAll()
        // Drop entries whose directory was lost. Sorting visits a directory before its entries.
        for name in survivors.keys.sorted() {
            let directory = Self.parent(of: name)
            if directory != ".", survivors[directory] == nil { survivors[name] = nil }
        }
        for name in survivors.keys.sorted() {
            guard case .file(let inode)? = survivors[name] else { continue }
            inode.losePower { survives(loss) }
        }
        names = survivors
        durableNames = survivors
    }

    func wipe() {
        processEnded()
        names.removeAll()
        durableNames.removeAll()
        unsynced.removeAll()
    }

    private func survives(_ loss: PowerLoss) -> Bool {
        switch loss {
        case .nothing: false
        case .everything: true
        case .some: random.chance(percent: 50)
        }
    }

    /// Flips a bit in one of `files`, chosen at random; returns false if there is no byte to flip.
    func flipBit(in files: [String]) -> Bool {
        guard let name = random.pick(files), case .file(let inode)? = names[name], inode.size > 0
        else { return false }
        inode.flip(random.below(inode.size), mask: 1 << UInt8(random.below(8)))
        (isSuspect, mayHaveWrongBytes) = (true, true)
        return true
    }

    /// The files that contain corrupt bytes, sorted by name.
    var corruptFiles: [String] {
        files { name in
            guard case .file(let inode)? = names[name] else { return false }
            return !inode.corruptRanges.isEmpty
        }
    }

    /// The corrupt pages of the database file, numbered from 1.
    var corruptPages: [UInt32] {
        (database?.corruptRanges ?? []).map { UInt32($0.lowerBound / PageLimits.pageBytes + 1) }
    }

    var databasePages: Int { database.map { $0.size / PageLimits.pageBytes } ?? 0 }

    /// Flips a random bit in a page of the database file; pages are numbered from 1.
    func flipBit(inPage page: UInt32) {
        let start = (Int(page) - 1) * PageLimits.pageBytes
        guard let database, start + PageLimits.pageBytes <= database.size else { return }
        let offset = start + random.below(PageLimits.pageBytes)
        database.flip(offset, mask: 1 << UInt8(random.below(8)))
        (isSuspect, mayHaveWrongBytes) = (true, true)
    }

    private var database: SimulatedInode? {
        guard let name = files(where: { $0.hasSuffix("/db") }).first,
            case .file(let inode)? = names[name]
        else { return nil }
        return inode
    }

    func files(where matches: (String) -> Bool) -> [String] {
        names.keys.filter(matches).sorted()
    }

    var usedBytes: UInt64 {
        var sum: UInt64 = 0
        for name in names.keys.sorted() {
            if case .file(let inode)? = names[name] { sum += UInt64(inode.size) }
        }
        return sum
    }

    // MARK: Disk

    func open(_ path: String, create: Bool) throws(DiskError) -> any DiskFile {
        if let node = names[path] {
            guard case .file(let inode) = node else {
                throw .failed(path: path, operation: "open", code: EISDIR)
            }
            return SimulatedFile(path: path, disk: self, inode: inode)
        }
        guard create else { throw .notFound(path: path) }
        try countMetadataMutation(path, "open", isNew: true)
        let inode = SimulatedInode()
        change(path, removed: nil, added: (path, .file(inode)))
        return SimulatedFile(path: path, disk: self, inode: inode)
    }

    func exists(_ path: String) throws(DiskError) -> Bool { names[path] != nil }

    func list(_ directory: String) throws(DiskError) -> [String] {
        let prefix = directory + "/"
        return names.keys.filter { $0.hasPrefix(prefix) }
            .map { String($0.dropFirst(prefix.utf8.count)) }
            .filter { !$0.utf8.contains(UInt8(ascii: "/")) }
            .sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
    }

    func createDirectory(_ path: String) throws(DiskError) {
        guard names[path] == nil else { return }
        try countMetadataMutation(path, "mkdir", isNew: true)
        change(path, removed: nil, added: (path, .directory))
    }

    func remove(_ path: String) throws(DiskError) {
        guard names[path] != nil else { return }
        try countMetadataMutation(path, "unlink")
        change(path, removed: path, added: nil)
    }

    func rename(_ from: String, to: String) throws(DiskError) {
        guard let node = names[from] else { throw .notFound(path: from) }
        try countMetadataMutation(from, "rename", isNew: names[to] == nil)
        change(to, removed: from, added: (to, node))
    }

    func syncDirectory(_ path: String) throws(DiskError) {
        try countMutation(path)
        if random.chance(perMillion: faults.syncErrors) {
            counter.count(.syncError)
            // The changes stay unsynced: a later sync can still persist them, and a power loss may drop them.
            throw .failed(path: path, operation: "fsync", code: EIO)
        }
        for change in unsynced where change.directory == path { change.apply(to: &durableNames) }
        unsynced.removeAll { $0.directory == path }
    }

    func freeBytes(_ path: String) throws(DiskError) -> UInt64 {
        guard faults.capacityBytes < 1 << 40 else { return faults.capacityBytes }
        return faults.capacityBytes - min(faults.capacityBytes, usedBytes)
    }

    func lock(_ path: String) throws(DiskError) -> any DiskLock {
        guard !locks.contains(path) else { throw .locked(path: path) }
        locks.append(path)
        return SimulatedLock(disk: self, path: path, generation: generation)
    }

    fileprivate func release(_ path: String, _ generation: Int) {
        if generation == self.generation { locks.removeAll { $0 == path } }
    }

    private func change(_ path: String, removed: String?, added: (name: String, node: Node)?) {
        let change = NameChange(directory: Self.parent(of: path), removed: removed, added: added)
        change.apply(to: &names)
        unsynced.append(change)
    }

    private static func parent(of path: String) -> String {
        guard let slash = path.lastIndex(of: "/") else { return "." }
        return String(path[..<slash])
    }

    // MARK: operations used by SimulatedFile

    /// Counts a mutation toward a pending power loss; throws once the power is off.
    fileprivate func countMutation(_ path: String) throws(DiskError) {
        guard let left = operationsLeft else { return }
        guard left > 0 else {
            onPowerLoss?()
            onPowerLoss = nil
            throw .failed(path: path, operation: "power", code: EIO)
        }
        operationsLeft = left - 1
    }

    /// Counts a change of a name or file length, and may throw an injected error before anything changes.
    ///
    /// - Parameter isNew: whether the change adds a directory entry. On a full disk that fails only half of the time,
    ///   because the directory's block may have free space.
    fileprivate func countMetadataMutation(
        _ path: String, _ operation: String, isNew: Bool = false
    ) throws(DiskError) {
        try countMutation(path)
        if random.chance(perMillion: faults.writeErrors) {
            counter.count(.writeError)
            throw .failed(path: path, operation: operation, code: EIO)
        }
        guard isNew, faults.capacityBytes < 1 << 40, usedBytes >= faults.capacityBytes,
            random.chance(percent: 50)
        else { return }
        counter.count(.diskFull)
        throw .full(path: path)
    }

    fileprivate func read(
        _ path: String, _ inode: SimulatedInode, _ buffer: UnsafeMutableRawBufferPointer,
        at offset: Int
    ) throws(DiskError) -> Int {
        reads += 1
        if random.chance(perMillion: faults.readErrors) {
            counter.count(.readError)
            throw .failed(path: path, operation: "read", code: EIO)
        }
        return inode.read(into: buffer, at: offset)
    }

    fileprivate func write(
        _ path: String, _ inode: SimulatedInode, _ bytes: UnsafeRawBufferPointer, at offset: Int
    ) throws(DiskError) {
        try countMutation(path)
        if random.chance(perMillion: faults.writeErrors) {
            counter.count(.writeError)
            throw .failed(path: path, operation: "write", code: EIO)
        }
        if faults.capacityBytes < 1 << 40 {
            let grown = UInt64(max(0, offset + bytes.count - inode.size))
            guard grown == 0 || usedBytes + grown <= faults.capacityBytes else {
                counter.count(.diskFull)
                throw .full(path: path)
            }
        }
        let actualOffset = misdirected(path, inode, bytes.count, offset)
        inode.write(bytes, at: actualOffset)
        guard actualOffset != offset else { return }
        inode.markCorrupt(actualOffset..<actualOffset + bytes.count)
        inode.markCorrupt(offset..<offset + bytes.count)
    }

    /// Returns the offset at which a write lands, occasionally the wrong page of the database file.
    private func misdirected(
        _ path: String, _ inode: SimulatedInode, _ count: Int, _ offset: Int
    ) -> Int {
        guard faults.misdirects > 0, path.hasSuffix("/db") else { return offset }
        let pageCount = (inode.size - count) / PageLimits.pageBytes
        guard pageCount > 0, random.chance(perMillion: faults.misdirects) else { return offset }
        let other = random.below(pageCount + 1) * PageLimits.pageBytes
        guard other != offset else { return offset }
        counter.count(.misdirectedWrite)
        return other
    }

    fileprivate func sync(_ path: String, _ inode: SimulatedInode) throws(DiskError) {
        try countMutation(path)
        if random.chance(perMillion: faults.syncErrors) {
            counter.count(.syncError)
            inode.failSync()
            throw .failed(path: path, operation: "fdatasync", code: EIO)
        }
        inode.sync()
    }
}

private final class SimulatedLock: DiskLock {
    private let disk: SimulatedDisk
    private let path: String
    private let generation: Int

    init(disk: SimulatedDisk, path: String, generation: Int) {
        self.disk = disk
        self.path = path
        self.generation = generation
    }

    deinit {
        disk.release(path, generation)
    }
}

private final class SimulatedFile: DiskFile, @unchecked Sendable {
    // @unchecked Sendable: the world runs on one thread, and only the world uses the disk.
    let path: String
    private let disk: SimulatedDisk
    private let inode: SimulatedInode
    private let generation: Int

    init(path: String, disk: SimulatedDisk, inode: SimulatedInode) {
        self.path = path
        self.disk = disk
        self.inode = inode
        generation = disk.generation
    }

    private func checkOpen() throws(DiskError) {
        guard generation == disk.generation else {
            throw .failed(path: path, operation: "use of a dead process's file", code: EBADF)
        }
    }

    func size() throws(DiskError) -> UInt64 {
        try checkOpen()
        return UInt64(inode.size)
    }

    func read(
        into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64
    ) throws(DiskError) -> Int {
        try checkOpen()
        return try disk.read(path, inode, buffer, at: Int(offset))
    }

    func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) throws(DiskError) {
        try checkOpen()
        try disk.write(path, inode, bytes, at: Int(offset))
    }

    func truncate(to size: UInt64) throws(DiskError) {
        try checkOpen()
        try disk.countMetadataMutation(path, "ftruncate")
        inode.truncate(to: Int(size))
    }

    func allocate(_ size: UInt64) throws(DiskError) -> Bool {
        try write([UInt8](repeating: 0, count: Int(size)), at: 0)
        return true
    }

    func sync() throws(DiskError) {
        try checkOpen()
        try disk.sync(path, inode)
    }
}
