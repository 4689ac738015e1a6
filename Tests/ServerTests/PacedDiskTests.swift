// PacedDiskTests.swift: the pieces in which background writes reach modelled disks.
// Belongs here: their duration, the bandwidth that they leave, and errors. Never here: real disks (Benchmarks/disks).

import SimulationDisk
import Storage
import Synchronization
import Testing

@testable import Server

@Suite struct PacedDiskTests {
    struct Model: Sendable {
        var requestMicroseconds: UInt64
        var bytesPerMicrosecond: UInt64

        static let card = Model(requestMicroseconds: 2000, bytesPerMicrosecond: 20)
        static let cloud = Model(requestMicroseconds: 330, bytesPerMicrosecond: 125)
        static let distant = Model(requestMicroseconds: 50_000, bytesPerMicrosecond: 100)
    }

    private let syncs = LogSyncs()

    private func open(_ device: ModelDisk, _ path: String = "db") throws -> any DiskFile {
        try PacedDisk(device, logDirectory: "log", logSyncs: syncs) { device.now }
            .open(path, create: true)
    }

    /// Writes runs of 256 KiB as a checkpoint does; returns the share of the bandwidth that they got.
    @discardableResult
    private func write(
        megabytes: Int, to file: any DiskFile, on device: ModelDisk, isLogBusy: Bool = true
    ) throws -> Double {
        let run = [UInt8](repeating: 1, count: 256 << 10)
        let start = device.now
        for index in 0..<megabytes * 4 {
            if isLogBusy {
                syncs.begin()
                syncs.end()
            }
            try file.write(run, at: UInt64(index * run.count))
        }
        try file.sync()
        let ideal = UInt64(megabytes << 20) * 1000 / device.model.bytesPerMicrosecond
        return Double(ideal) / Double(device.now - start)
    }

    @Test(
        "pieces stay short and leave most of the bandwidth",
        arguments: [Model.card, .cloud, .distant])
    func sequential(model: Model) throws {
        let device = ModelDisk(model)
        #expect(try write(megabytes: 256, to: open(device), on: device) > 0.6)
        #expect(device.longestMicroseconds < max(5000, 6 * model.requestMicroseconds))
        #expect(device.overlapped == 0)
    }

    @Test(
        "beside an idle WAL, a bulk write gets nearly all of the bandwidth",
        arguments: [Model.card, .cloud])
    func idleLog(model: Model) throws {
        let device = ModelDisk(model)
        #expect(try write(megabytes: 64, to: open(device), on: device, isLogBusy: false) > 0.9)
        #expect(device.overlapped > 10)
    }

    @Test("scattered pages make pieces of the same duration")
    func scattered() throws {
        let device = ModelDisk(.card)
        let file = try open(device)
        try write(megabytes: 8, to: file, on: device)
        for page in 0..<500 {
            syncs.begin()
            syncs.end()
            try file.write([UInt8](repeating: 1, count: 4096), at: UInt64(page) * 40960)
        }
        #expect(device.longestMicroseconds < 20_000)
    }

    @Test("one large write is cut into pieces, and all of it arrives")
    func largeWrite() throws {
        let device = ModelDisk(.card)
        try open(device).write([UInt8](repeating: 1, count: 10_000_000), at: 100)
        #expect(device.longestMicroseconds < 40_000)
        #expect(device.written == 100..<10_000_100)
    }

    @Test("pieces grow again when the disk's latency rises in the middle of a write")
    func risingLatency() throws {
        let device = ModelDisk(.cloud)
        let file = try open(device)
        try write(megabytes: 8, to: file, on: device)
        device.model = .distant
        #expect(try write(megabytes: 256, to: file, on: device) > 0.4)
    }

    @Test("one piece that took no time does not shrink the pieces for good")
    func wrongReading() {
        var size = PieceSize()
        size.record(nanoseconds: 1, isLogBusy: true)
        for _ in 0..<300 {
            size.record(nanoseconds: 3_400_000 + UInt64(size.bytes) * 5, isLogBusy: true)
        }
        #expect(size.bytes > 1 << 20)
    }

    @Test("the wrapped disk decides whether a rename is local")
    func localRename() throws {
        let disk: any Disk = PacedDisk(ModelDisk(.card), logSyncs: syncs)
        #expect(try !disk.renameIfLocal("incoming/db", to: "db"))
    }

    @Test("the WAL's segments are not paced")
    func segments() throws {
        let device = ModelDisk(.card)
        try write(megabytes: 4, to: open(device, "log/0000000000000001.wal"), on: device)
        #expect(device.longestMicroseconds > 200_000)
        #expect(syncs.count == 17)
    }

    @Test("an error of a piece fails every later sync, although the kernel reports it once")
    func failedPiece() throws {
        let device = ModelDisk(.card)
        let file = try open(device)
        device.failOnce(.full(path: "db"))
        try file.write([UInt8](repeating: 1, count: 1 << 20), at: 0)
        for _ in 0..<2 { #expect(throws: DiskError.full(path: "db")) { try file.sync() } }
    }

    @Test("a WAL sync that never ends does not stop background writes")
    func hungLog() throws {
        let device = ModelDisk(.cloud)
        syncs.begin()
        try open(device).write([UInt8](repeating: 1, count: 1 << 20), at: 0)
        #expect(device.written.count == 1 << 20)
    }
}

/// One file on a device that serves one request at a time, in virtual time.
private final class ModelDisk: Disk, DiskFile {
    private struct State {
        var model: PacedDiskTests.Model
        var microseconds: UInt64 = 10_000_000
        var longest: UInt64 = 0
        var overlapped = 0
        var pending: [Range<UInt64>] = []
        var written: Range<UInt64> = 0..<0
        var failure: DiskError?
    }

    private let state: Mutex<State>
    let path = "db"

    init(_ model: PacedDiskTests.Model) { state = Mutex(State(model: model)) }

    var now: UInt64 { state.withLock { $0.microseconds * 1000 } }
    var longestMicroseconds: UInt64 { state.withLock { $0.longest } }
    /// The number of pieces for which the writer did not wait.
    var overlapped: Int { state.withLock { $0.overlapped } }
    /// The last series of consecutive writes.
    var written: Range<UInt64> { state.withLock { $0.written } }
    var model: PacedDiskTests.Model {
        get { state.withLock { $0.model } }
        set { state.withLock { $0.model = newValue } }
    }

    func failOnce(_ error: DiskError) { state.withLock { $0.failure = error } }

    func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) {
        state.withLock { state in
            let end = offset + UInt64(bytes.count)
            let joins = state.pending.last?.upperBound == offset
            state.pending.append((joins ? state.pending.removeLast().lowerBound : offset)..<end)
            state.written =
                (state.written.upperBound == offset ? state.written.lowerBound : offset)..<end
        }
    }

    func writeBack(waits: Bool) throws(DiskError) {
        let failure = state.withLock { state in
            state.overlapped += waits ? 0 : 1
            let model = state.model
            let time = state.pending.reduce(0) {
                $0 + model.requestMicroseconds + UInt64($1.count) / model.bytesPerMicrosecond
            }
            state.microseconds += time
            state.longest = max(state.longest, time)
            state.pending = []
            return state.failure.take()
        }
        if let failure { throw failure }
    }

    func sync() throws(DiskError) { try writeBack(waits: true) }
    func open(_ path: String, create: Bool) -> any DiskFile { self }
    func size() -> UInt64 { 0 }
    func read(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64) -> Int { 0 }
    func truncate(to size: UInt64) {}
    func exists(_ path: String) -> Bool { true }
    func list(_ directory: String) -> [String] { [] }
    func createDirectory(_ path: String) {}
    func remove(_ path: String) {}
    func rename(_ from: String, to: String) {}
    func renameIfLocal(_ from: String, to: String) -> Bool { false }
    func syncDirectory(_ path: String) {}
    func freeBytes(_ path: String) -> UInt64 { .max }
    func lock(_ path: String) throws(DiskError) -> any DiskLock { throw .locked(path: path) }
}
