// BackupClient.swift: a client that takes snapshots of the store while other clients write.
// Belongs here: requesting snapshots, checking their consistency. Never here: serving them (Services/API).
// Source: Rules.md M8: chunks of whole pages, then the SHA-256 of all of them.

@testable import Calls
@testable import Etcd
@testable import Storage

/// Takes backups one at a time, each from a random member.
final class BackupClient: SimulatedClient {
    private unowned(unsafe) let world: World
    private let workload: Workload
    private var random: RandomStream
    private var isStopped = false
    private(set) var isBusy = false

    /// When to give up on a backup, because a stalled member would never finish it.
    private static let timeoutMicroseconds: UInt64 = .seconds(20)

    init(world: World, number: Int, workload: Workload) {
        self.world = world
        self.workload = workload
        random = world.clients.randomStream(of: number)
    }

    func start() { scheduleNext() }

    func stop() { isStopped = true }

    private func scheduleNext() {
        world.schedule(after: random.heavyTail(mean: workload["every"])) { [self] in
            if !isStopped { takeBackup() }
        }
    }

    private func takeBackup() {
        isBusy = true
        let machine = random.below(world.nodes.count)
        var backup = BackupChecksum()
        var call: SimulatedCall?
        let end: (RPCStatus?) -> Void = { [self] status in
            guard let open = call else { return }
            call = nil
            open.cancel()
            isBusy = false
            if status?.code == .ok { verify(backup, of: machine) }
            scheduleNext()
        }
        call = world.clients.call(machine, .snapshot, SnapshotRequest(wantsSQLite: true).encoded())
        {
            [self] bytes in
            do throws(WireError) {
                backup.add(try SnapshotPart(decoding: bytes).blob.array)
            } catch {
                world.fail("codec", "a part of a backup cannot be read: \(error)")
            }
        } onEnd: {
            end($0)
        }
        world.schedule(after: Self.timeoutMicroseconds) { end(nil) }
    }

    private func verify(_ backup: BackupChecksum, of machine: Int) {
        world.marks.reach(.backupTaken)
        guard !backup.isComplete || !world.invariants.hadState(at: backup.databaseHash) else {
            return
        }
        let what = backup.isComplete ? "matches no state that the store ever had" : "is incomplete"
        world.fail("backup", "a backup of n\(machine), \(backup.pageCount) pages, \(what)")
    }
}

/// Computes the database hash of a backup, for comparison with the hashes that the store keeps of its committed states.
struct BackupChecksum {
    /// XOR of the hashes of all pages.
    private(set) var databaseHash: UInt64 = 0
    private(set) var pageCount: UInt32 = 0
    /// Whether the trailing SHA-256 arrived and matched the pages.
    private(set) var isComplete = false
    private let digest = SHA256()

    /// Adds the payload of one response, which is whole pages or, in the last response, the checksum.
    mutating func add(_ blob: [UInt8]) {
        guard blob.count % PageLimits.pageBytes == 0 else {
            isComplete = blob == digest.finish()
            return
        }
        digest.update(blob)
        blob.withUnsafeBytes { bytes in
            guard let start = bytes.baseAddress else { return }
            for offset in stride(from: 0, to: bytes.count, by: PageLimits.pageBytes) {
                pageCount += 1
                databaseHash ^= PageHash.hash(page: pageCount, start + offset)
            }
        }
    }
}
