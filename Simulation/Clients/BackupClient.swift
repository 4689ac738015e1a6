// BackupClient.swift: an operator who takes backups of the whole store while others write.
// Belongs here: asking, and that each backup is one state of the store. Never here: how members send it (Services/API).
// Source: Rules.md M8: chunks of whole pages, then the SHA-256 of all of them.

@testable import EtcdResponses
@testable import Calls
@testable import Etcd
@testable import Storage

/// Takes one backup after the other, each from any member.
final class BackupClient: SimulatedClient {
    private unowned(unsafe) let world: World
    private let workload: Workload
    private var random: RandomStream
    private var isStopped = false
    private(set) var isBusy = false

    /// A backup takes a moment, but a member that stalls never ends it.
    private static let timeoutMicroseconds: UInt64 = .seconds(20)

    init(world: World, number: Int, workload: Workload) {
        self.world = world
        self.workload = workload
        random = world.clients.random(of: number)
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
        call = world.clients.call(machine, .snapshot, SnapshotRequest(wantsSQLite: true).encoded()) {
            [self] bytes in
            do throws(WireError) {
                backup.add(try DecodedSnapshotResponse(decoding: bytes).blob.array)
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
        guard !backup.isComplete || !world.invariants.hadState(at: backup.databaseHash) else { return }
        let what = backup.isComplete ? "matches no state that the store ever had" : "is incomplete"
        world.fail("backup", "a backup of n\(machine), \(backup.pageCount) pages, \(what)")
    }
}

/// Adds up the pages of a backup, as the store does for each of its states.
struct BackupChecksum {
    /// XOR of the hashes of all pages.
    private(set) var databaseHash: UInt64 = 0
    private(set) var pageCount: UInt32 = 0
    /// The checksum at the end came, and was that of the pages.
    private(set) var isComplete = false
    private let digest = SHA256()

    /// Adds what a message has: pages, or in the last one the checksum.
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
