// ReplicaRig.swift: a whole member stepped by hand, without threads, on a disk in memory.
// Belongs here: the driver, what it records, reading the published store. Never here: expectations.
// The caller stands in for the threads: turns, saves and checkpoints come when a test asks for them.

import Raft
import SimulationDisk

@testable import Calls
@testable import Etcd
@testable import Member
@testable import Services
@testable import Storage

/// The clock of a test, which drives turns, saves and checkpoints itself.
private final class RigHost: MemberHost {
    private(set) var now: Tick
    private let turnMilliseconds: UInt64

    init(now: UInt64, turnMilliseconds: UInt64) {
        self.now = Tick(milliseconds: now)
        self.turnMilliseconds = turnMilliseconds
    }

    func send(after requests: [ReplicaRequest]) {
        now = now.advanced(milliseconds: turnMilliseconds)
    }
    func wake(_ next: NextTurn) {}
    func resumeCheckpoints() {}
}

/// The error of a failed checkpoint.
private final class CheckpointReports {
    private var failure: StorageError?

    func take(_ report: CheckpointReport) {
        if case .failed(let error) = report { failure = error }
    }

    func throwFailure() throws(StorageError) {
        defer { failure = nil }
        if let failure { throw failure }
    }
}

/// One member on a disk: what a process is, less its threads and sockets.
final class ReplicaRig {
    static let identity = Identity(clusterID: 0xc1, memberID: 0xa1)
    static let directory = "data"

    let disk: SimulatedDisk
    let store: OpenedStore
    let member: HostedMember
    let output: RecordedOutput
    let status = SharedStatus()
    let inbox: ReplicaInbox
    /// Holds the lock on the data directory.
    private let owned: DataDirectory
    private(set) var now: UInt64
    private var waiting: [ReplicaRequest] = []
    private var nextSlot: UInt32 = 0
    private let checkpointReports = CheckpointReports()
    private var firstIndex: UInt64

    /// Opens the directory; `start` begins.
    ///
    /// - Parameters:
    ///   - initialMembers: the members of a new cluster; this member alone if none are given.
    ///   - retainedBytes: about as much of the log stays behind checkpoints.
    ///   - options: of the page store.
    init(
        disk: SimulatedDisk, now: UInt64 = 1000, seed: UInt64 = 7,
        identity: Identity = ReplicaRig.identity, initialMembers: [MemberRow]? = nil,
        segmentBytes: Int = Storage.LogLimits.segmentBytes, retainedBytes: Int = 0,
        options: PageStoreOptions = PageStoreOptions(),
        _ adjust: (inout ReplicaSettings) -> Void = { _ in }
    ) throws(StorageError) {
        self.disk = disk
        self.now = now
        owned = try DataDirectory(path: Self.directory, disk: disk)
        store = try OpenedStore(
            directory: owned, disk: disk, seed: seed, segmentBytes: segmentBytes, options: options)
        firstIndex = store.log.firstIndex
        var settings = ReplicaSettings(
            identity: identity,
            member: MemberRow(
                id: identity.member.rawValue, name: "m", peerURLs: [], clientURLs: [], role: .voter)
        )
        settings.initialMembers = initialMembers ?? [settings.member]
        settings.seed = seed
        settings.incarnation = seed &* 0x9E37_79B9_7F4A_7C15 ^ identity.member.rawValue
        adjust(&settings)
        output = RecordedOutput(loopCount: settings.loopCount, status: status)
        inbox = ReplicaInbox(status: status)
        member = try HostedMember(
            settings, on: store, in: owned, inbox: inbox,
            checkpoints: CheckpointWork(
                pages: store.pages, log: store.log, retainedBytes: retainedBytes, notify: inbox.add,
                report: checkpointReports.take),
            output: output)
    }

    /// A member that serves, on a disk of its own.
    static func started(
        segmentBytes: Int = 256 << 10, _ adjust: (inout ReplicaSettings) -> Void = { _ in }
    ) throws -> ReplicaRig {
        let disk = SimulatedDisk()
        try prepareLog(disk, segmentBytes: segmentBytes)
        let rig = try ReplicaRig(disk: disk, adjust)
        rig.start()
        rig.settle()
        return rig
    }

    /// The member as it is after a power loss and with a wrong byte in a page of its database file.
    func restarted(corrupting page: UInt32) throws -> ReplicaRig {
        let corrupt = disk.afterCrash(.everything)
        corrupt.flipBit("data/db", offset: Int(page - 1) * 4096 + 9)
        let again = try ReplicaRig(disk: corrupt, seed: 8)
        again.start()
        again.settle()
        return again
    }

    /// Makes a log whose first segment is small: those of the usual size make a crash slow to try.
    static func prepareLog(_ disk: SimulatedDisk, segmentBytes: Int) throws {
        try disk.createDirectory(directory)
        try disk.syncDirectory(".")
        let (log, _) = try LogStore.open(
            disk: disk, directory: "\(directory)/log",
            options: LogOptions(salt: 1, segmentBytes: segmentBytes))
        _ = try log.append([], hardState: LogHardState())
        _ = try log.flush()
    }

    var replica: Replica { member.replica }
    var pages: PageStore { store.pages }
    var log: LogStore { store.log }
    /// How long each turn takes; the next one may begin before that is over.
    var turnMilliseconds: UInt64 = 0
    private var host: RigHost { RigHost(now: now, turnMilliseconds: turnMilliseconds) }

    // MARK: the threads' part

    func start() {
        // Tests begin with initial members that have found each other.
        replica.bootstrapConfirmed()
        member.start(on: host)
    }

    /// Puts a request into the inbox.
    @discardableResult
    func send(
        _ body: ReplicaRequest.Body, loop: Int32 = 0, byteCount: Int = 64,
        by authority: Principal = .anonymous
    ) -> CallTicket {
        let ticket = CallTicket(loop: loop, slot: nextSlot, generation: 0)
        nextSlot += 1
        waiting.append(
            ReplicaRequest(
                origin: .call(ticket), body: body, byteCount: byteCount, principal: authority))
        return ticket
    }

    /// One turn of the replica's loop; nothing is saved.
    func turn(after milliseconds: UInt64 = 0) {
        now += milliseconds
        inbox.add(&waiting)
        member.turn(on: host)
    }

    /// Puts a request of another member into the inbox.
    func take(_ request: ReplicaRequest) { waiting.append(request) }

    /// One turn at a given time; nothing is saved.
    func turn(at time: UInt64) {
        turn(after: time - min(time, now))
    }

    private var isSaveDelayed: Bool {
        replica.saver.saves.delayedUntil != nil && !store.log.isFlushDue
    }

    /// One turn of the log's writer: saves what is queued and says so; false if there was nothing.
    @discardableResult
    func save() -> Bool {
        do throws(StorageError) {
            guard !isSaveDelayed, let ticket = try store.log.flush() else { return false }
            replica.saved(through: ticket)
            return true
        } catch {
            // A full disk is no failure: the replica looks at the space itself.
            let isFull = if case .disk(.full) = error { true } else { false }
            replica.take(isFull ? .logFull : .logFailed(error), now: Tick(milliseconds: now))
            return false
        }
    }

    /// Turns and saves until idle; time stands still.
    func settle(after milliseconds: UInt64 = 0) {
        turn(after: milliseconds)
        while save() { turn() }
    }

    /// Sends a request and waits for what becomes of it.
    func ask(_ body: ReplicaRequest.Body, after milliseconds: UInt64 = 0) -> Outcome? {
        let ticket = send(body)
        settle(after: milliseconds)
        return output.outcome(of: ticket)
    }

    // MARK: the checkpointer's part

    /// Does the next piece of a checkpoint, beginning one if none runs; true when it is complete.
    func checkpointStep(pages count: Int) throws(StorageError) -> Bool {
        let work = member.checkpoints
        if !work.isRunning {
            work.begin()
        } else if work.isIntentSaved {
            work.write(pages: count)
        }
        try checkpointReports.throwFailure()
        return !work.isRunning
    }

    /// What the log's other thread does, once the log was cut: preparing segments of the usual size
    /// for nothing would take most of a test's time.
    func keepHouse() throws(StorageError) {
        guard store.log.firstIndex != firstIndex else { return }
        firstIndex = store.log.firstIndex
        try store.log.housekeep()
    }

    // MARK: reading what is published

    /// Reads the published store.
    func read<Result>(
        _ body: (KeyReader, StoreView) throws(StorageError) -> Result
    ) throws(StorageError) -> Result {
        try LoopStore(pages: store.pages) { _ in }.read(body)
    }

    /// The published content, as the model of requests has it.
    func content() throws(StorageError) -> ModelStore {
        try read { (reader, view) throws(StorageError) in
            var found = ModelStore()
            found.revision = view.revision
            found.compacted = view.compacted
            let cursor = try RangeCursor.make(
                reader: reader, bounds: KeyBounds(start: Bytes([0]), end: .unbounded), at: nil,
                values: .full)
            defer { cursor.close() }
            while try cursor.next() {
                let record = cursor.record
                found.keys[String(decoding: cursor.key, as: UTF8.self)] = ModelKey(
                    value: try cursor.withValue { String(decoding: $0, as: UTF8.self) },
                    created: record.createRevision, modified: record.revision.main,
                    version: record.version, lease: record.lease)
            }
            let leases = reader.connection.statement("SELECT id, ttl FROM lease")
            while try leases.step() { found.leases[leases.integer(0)] = leases.integer(1) }
            return found
        }
    }

    /// HashKV of the published store, at its revision if none is given.
    func hashKV(at revision: Int64 = 0) throws -> DecodedHashKV {
        let bytes = try read { (reader, view) throws(StorageError) in
            let operation = try HashOperation.make(
                HashKVRequest(revision: revision), reader: reader, state: view)
            while try !operation.step() {}
            return operation.response(context)
        }
        return try DecodedHashKV(decoding: bytes)
    }

    private var context: ServiceContext {
        ServiceContext(
            identity: Self.identity, limits: RouterLimits(), status: SharedStatus(),
            store: LoopStore(pages: store.pages) { _ in }, environment: NoEnvironment(), loop: 0,
            pages: store.pages)
    }

    /// The result of SQLite's check of the published database.
    func integrity() throws(StorageError) -> String {
        try read { (reader, _) throws(StorageError) in
            let statement = reader.connection.statement("PRAGMA integrity_check")
            guard try statement.step() else { return "no answer" }
            return statement.text(0)
        }
    }
}

/// An environment for code that needs one and does not use it.
final class NoEnvironment: LoopEnvironment {
    var now: Tick { Tick(milliseconds: 0) }
    var nonce: UInt64 { 0 }
    var wallClockSeconds: Int64 { 0 }
    var turn: UInt64 { 0 }
    func compute(
        _ work: @escaping @Sendable () -> [UInt8]?, then done: @escaping ([UInt8]?) -> Void
    ) -> Bool { false }
    func later(_ body: @escaping () -> Void) {}
    func after(milliseconds: UInt64, _ body: @escaping () -> Void) {}
    func submit(_ request: ReplicaRequest) {}
}

/// HashKVResponse, less its header.
struct DecodedHashKV: WireDecodable {
    var hash: UInt64 = 0
    var compactRevision: Int64 = 0
    var hashRevision: Int64 = 0

    static var empty: Self { Self() }

    mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 2: hash = try reader.uint64(field)
            case 3: compactRevision = try reader.int64(field)
            case 4: hashRevision = try reader.int64(field)
            default: try reader.skip(field)
            }
        }
    }
}
