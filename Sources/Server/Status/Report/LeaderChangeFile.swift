// LeaderChangeFile.swift: keeps the recent leader changes across restarts.
// Belongs here: the file, a `MemberReport` in base64. Never here: detecting changes (LeaderChangeLog.swift).
// Only reports depend on the file, so an error in reading or writing it never stops a member.

internal import Diagnostics
internal import Etcd
internal import Logging
internal import Machine
internal import Member
internal import Raft
internal import Storage
internal import Synchronization

final class LeaderChangeFile: Sendable {
    private let path: String
    private let disk: any Disk
    private let identity: Identity
    private let logger: Logger
    private let unsaved = Mutex<[LeaderChange]?>(nil)
    private let worker = Worker("leader changes")

    private static let pauseNanoseconds: UInt64 = 250_000_000

    init(in directory: DataDirectory, of identity: Identity, logger: Logger) {
        path = "\(directory.path)/\(FileName.leaderChanges)"
        disk = directory.disk
        self.identity = identity
        self.logger = logger
    }

    /// The saved changes; none if the file is missing or corrupt, or dates from before a rejoin or a recovery.
    func load() -> [LeaderChange] {
        guard
            case .success(let text) = Result(catching: {
                try disk.text(of: path, bytesMax: 1 << 16)
            }),
            let saved = Base64.decode(Array(text.utf8)).flatMap({ MemberReport(valid: $0) }),
            saved.id == identity.member.rawValue, saved.clusterID == identity.clusterID
        else { return [] }
        return saved.leaderChanges
    }

    func start() {
        worker.start { [self] in
            while worker.wait(),
                worker.stopping.pause(until: MonotonicClock.nanoseconds + Self.pauseNanoseconds)
            {
                write()
            }
        }
    }

    /// Saves the changes after a pause, so that the fsync does not delay the new leader's first commit.
    func save(_ changes: [LeaderChange]) {
        unsaved.withLock { $0 = changes }
        worker.wake()
    }

    /// Finishes any pending write.
    func stop() {
        worker.stop()
        write()
    }

    private func write() {
        guard let changes = unsaved.withLock({ $0.take() }) else { return }
        var report = MemberReport(id: identity.member.rawValue, clusterID: identity.clusterID)
        report.leaderChanges = changes
        do throws(DiskError) {
            try disk.replace(path, with: Base64.text(report.encoded()))
        } catch {
            logger.warning("cannot save the recent leader changes", metadata: ["error": "\(error)"])
        }
    }
}
