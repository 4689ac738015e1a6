// SimulatedDisk.swift: the in-memory file system of the simulator and the unit tests.
// Belongs here: the calls of `Disk` and `DiskFile`. Never here: what tests ask of it (SimulatedDisk+Faults.swift).

import Glibc
package import Storage

/// A disk that loses, tears and fails writes as far as `Disk` allows; any thread may use it.
package final class SimulatedDisk: Disk, @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards every variable, and the contents of all files.
    private let monitor = Monitor()
    let reservesSpace: Bool
    var tree = FileTree()
    var injector = FaultInjector()
    var locks: Set<String> = []
    /// Incremented when a process exits, to invalidate its open files and locks.
    var generation = 0
    var powerLossCount = 0
    fileprivate(set) var readCount = 0
    fileprivate(set) var readByteCount = 0
    /// A test's model of the page cache, which is told of every read, and says whether it is cached; nil if all are.
    package var isCached: ((_ path: String, _ offset: UInt64, _ waits: Bool) -> Bool)?

    /// Creates an empty disk that fails only as a test tells it to.
    ///
    /// - Parameter reservesSpace: whether `allocate` works, as it does on most file systems.
    package init(reservesSpace: Bool = true) { self.reservesSpace = reservesSpace }

    /// Creates an empty seeded disk, which can also fail at random; the closures must not use the disk.
    ///
    /// - Parameters:
    ///   - random: returns a random number below its argument.
    ///   - report: is called each time that one of `faults` affects an operation.
    package init(random: @escaping (Int) -> Int, report: @escaping (DiskFaultKind) -> Void) {
        reservesSpace = true
        injector.random = random
        injector.report = report
    }

    func locked<Value, Failure>(_ body: () throws(Failure) -> Value) throws(Failure) -> Value {
        monitor.lock()
        defer { monitor.unlock() }
        return try body()
    }

    /// Runs a call under the lock, unless the machine has crashed.
    fileprivate func call<Value>(on path: String, _ body: () throws(DiskError) -> Value)
        throws(DiskError) -> Value
    {
        try locked { () throws(DiskError) in
            try injector.checkPower(path)
            return try body()
        }
    }

    /// Begins an operation that changes nothing if it fails.
    fileprivate func begin(_ kind: OperationKind, _ call: String, _ path: String) throws(DiskError)
    {
        if let fault = try injector.begin(kind, path) { throw fault.error(path, call) }
    }

    package func open(_ path: String, create: Bool) throws(DiskError) -> any DiskFile {
        try call(on: path) { () throws(DiskError) in
            if tree.names[path] == nil {
                guard create, tree.hasParents(of: path) else { throw .notFound(path: path) }
                try begin(.create, "open", path)
                try injector.checkSpace(forName: path, in: tree)
                tree.add(.file(Inode()), at: path)
            }
            guard let inode = tree.inode(path) else {
                throw .failed(path: path, operation: "open", code: EISDIR)
            }
            return SimulatedFile(path: path, disk: self, inode: inode)
        }
    }

    package func exists(_ path: String) throws(DiskError) -> Bool {
        try call(on: path) { tree.names[path] != nil }
    }

    package func list(_ directory: String) throws(DiskError) -> [String] {
        try call(on: directory) { tree.list(directory) }
    }

    package func createDirectory(_ path: String) throws(DiskError) {
        try call(on: path) { () throws(DiskError) in
            guard tree.names[path] == nil else { return }
            try begin(.create, "mkdir", path)
            try injector.checkSpace(forName: path, in: tree)
            tree.add(.directory, at: path)
        }
    }

    package func remove(_ path: String) throws(DiskError) {
        try call(on: path) { () throws(DiskError) in
            guard tree.names[path] != nil else { return }
            try begin(.remove, "unlink", path)
            tree.remove(path)
        }
    }

    package func rename(_ from: String, to: String) throws(DiskError) {
        try call(on: from) { () throws(DiskError) in
            guard let node = tree.names[from] else { throw .notFound(path: from) }
            try begin(.rename, "rename", from)
            if tree.names[to] == nil { try injector.checkSpace(forName: from, in: tree) }
            tree.add(node, at: to, from: from)
        }
    }

    /// After a failure the changes stay unsynced: a later sync can still persist them, and a power loss may drop them.
    package func syncDirectory(_ path: String) throws(DiskError) {
        try call(on: path) { () throws(DiskError) in
            try begin(.syncDirectory, "fsync", path)
            tree.sync(directory: path)
        }
    }

    package func freeBytes(_ path: String) throws(DiskError) -> UInt64 {
        try call(on: path) {
            let capacity = injector.faults.capacityBytes
            guard injector.faults.isCapacityLimited else { return capacity }
            return capacity - min(capacity, tree.usedBytes)
        }
    }

    package func lock(_ path: String) throws(DiskError) -> any DiskLock {
        try call(on: path) { () throws(DiskError) in
            guard locks.insert(path).inserted else { throw .locked(path: path) }
            return SimulatedLock(path: path, disk: self)
        }
    }
}

private final class SimulatedLock: DiskLock {
    private let path: String
    private let disk: SimulatedDisk
    private let generation: Int

    init(path: String, disk: SimulatedDisk) {
        self.path = path
        self.disk = disk
        generation = disk.generation
    }

    deinit {
        disk.locked { if generation == disk.generation { disk.locks.remove(path) } }
    }
}

private final class SimulatedFile: DiskFile, @unchecked Sendable {
    // @unchecked Sendable: the lock of `disk` guards the inode.
    let path: String
    private let disk: SimulatedDisk
    private let inode: Inode
    private let generation: Int

    init(path: String, disk: SimulatedDisk, inode: Inode) {
        self.path = path
        self.disk = disk
        self.inode = inode
        generation = disk.generation
    }

    private func call<Value>(_ body: () throws(DiskError) -> Value) throws(DiskError) -> Value {
        try disk.call(on: path) { () throws(DiskError) in
            guard generation == disk.generation else {
                throw .failed(path: path, operation: "use of a dead process's file", code: EBADF)
            }
            return try body()
        }
    }

    func size() throws(DiskError) -> UInt64 { try call { UInt64(inode.contents.size) } }

    func readUnlessSlow(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64)
        throws(DiskError) -> Int?
    {
        guard disk.locked({ disk.isCached?(path, offset, false) ?? true }) else { return nil }
        return try read(into: buffer, at: offset)
    }

    func read(
        into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64
    ) throws(DiskError) -> Int {
        try call { () throws(DiskError) in
            disk.readCount += 1
            _ = disk.isCached?(path, offset, true)
            try disk.begin(.read, "read", path)
            guard let count = inode.contents.read(into: buffer, at: Int(offset)) else {
                throw ScriptedFault.ioError.error(path, "read")
            }
            disk.readByteCount += count
            return count
        }
    }

    func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) throws(DiskError) {
        let range = Int(offset)..<Int(offset) + bytes.count
        try call { () throws(DiskError) in
            if let fault = try disk.injector.begin(.write, path) {
                if case .full(let written) = fault {
                    inode.contents.write(.init(rebasing: bytes.prefix(written)), at: Int(offset))
                }
                throw fault.error(path, "write")
            }
            guard inode.contents.isWritable(range) else {
                throw ScriptedFault.ioError.error(path, "write")
            }
            let size = inode.contents.size
            try disk.injector.checkSpace(forWriting: range, to: path, size: size, in: disk.tree)
            let wrongOffset = disk.injector.misdirect(range, of: path, size: size)
            inode.contents.write(bytes, at: wrongOffset ?? Int(offset))
            guard let wrongOffset else { return }
            inode.contents.markCorrupt(wrongOffset..<wrongOffset + bytes.count)
            inode.contents.markCorrupt(range)
        }
    }

    func truncate(to size: UInt64) throws(DiskError) {
        try call { () throws(DiskError) in
            try disk.begin(.truncate, "ftruncate", path)
            inode.contents.truncate(to: Int(size))
        }
    }

    func allocate(_ size: UInt64) throws(DiskError) -> Bool {
        guard disk.reservesSpace else { return false }
        try write([UInt8](repeating: 0, count: Int(size)), at: 0)
        return true
    }

    /// Evicts the whole file, as the kernel may at any time.
    func dropCache(from offset: UInt64) { disk.locked { inode.contents.dropCache() } }

    func sync() throws(DiskError) {
        try call { () throws(DiskError) in
            guard let fault = try disk.injector.begin(.sync, path) else {
                return inode.contents.sync()
            }
            inode.contents.failSync()
            throw fault.error(path, "fdatasync")
        }
    }
}
