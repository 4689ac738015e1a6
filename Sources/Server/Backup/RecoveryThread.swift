// RecoveryThread.swift: keeps the recovery record beside the backups, and looks there for a successor.
// Belongs here: when it is written, what goes into it, and stopping the backups of a replaced cluster. Never here: its
// format (RecoveryRecord.swift).

internal import Backup
internal import Etcd
internal import Host
internal import Logging
internal import Machine
internal import Member
internal import Raft
internal import Settings
internal import Synchronization
internal import Transport

final class RecoveryThread: @unchecked Sendable {
    // @unchecked Sendable: `places` belongs to the thread.
    struct State: Equatable {
        /// Why the encrypted record could not be written.
        var failure = ""
        /// The timeline of a cluster that has replaced this one, or 0.
        var successor: UInt64 = 0
        /// Whether this member has yet to store an encrypted record with its present key, as the writer.
        var isPending = false
        /// The generation of the CA's record in the last one that this member has stored as the writer.
        var caGeneration: UInt64 = 0
    }

    /// What decides whether a cluster that may have been replaced writes backups.
    private struct Gate {
        /// Backups wait until then for the first search for a successor.
        var heldUntil: Tick
        /// The value of `ArchiveRecord.baseRequests` before a successor was found.
        var baseRequests: UInt64
    }

    private let places: [any ArchiveStore]
    private let isEncrypted: Bool
    private let configuration: Configuration
    private let records: ClusterRecords
    private let ca: CAKeeper?
    private let isDesignatedWriter: @Sendable () -> Bool
    private let logger: Logger
    private let worker = Worker("recovery record")
    private let stateChanged: @Sendable () -> Void
    private let found: Mutex<State>
    private let gate: Mutex<Gate>
    private var hasFailed = false

    private static let pollMilliseconds: UInt64 = 1000
    private static let checkMilliseconds: UInt64 = 30_000
    private static let retryMilliseconds: UInt64 = 5000

    /// Nil if the member writes no backups.
    init?(
        backups: Backups, plan: Backups.Plan, bucket: S3Bucket?,
        isDesignatedWriter: @escaping @Sendable () -> Bool
    ) {
        let buckets: [S3Bucket?] =
            (bucket == nil ? [] : [bucket]) + (plan.settings.directory.isEmpty ? [] : [nil])
        guard !buckets.isEmpty else { return nil }
        places = buckets.map { [stopping = worker.stopping] in
            backups.archive(of: plan, in: $0, stopping: stopping)
        }
        isEncrypted = !plan.keys.isEmpty
        var effective = backups.configuration
        effective.backup = plan.settings
        configuration = effective
        records = backups.records
        ca = backups.ca
        self.isDesignatedWriter = isDesignatedWriter
        logger = backups.logger
        stateChanged = backups.recoveryChanged
        found = Mutex(State(isPending: isEncrypted))
        gate = Mutex(
            Gate(
                heldUntil: Tick(milliseconds: .max),
                baseRequests: backups.records.current?.archive.baseRequests ?? 0))
    }

    var state: State { found.withLock { $0 } }

    /// False for a replaced cluster, until an operator asks it for a backup; any thread may call this.
    var permitsBackups: Bool {
        let gate = gate.withLock { $0 }
        #if SIMULATION
            if RestoreBug.replacedPreferred.isPlanted { return true }
        #endif
        guard MonotonicClock.now >= gate.heldUntil else { return false }
        return state.successor == 0
            || records.current?.archive.baseRequests ?? 0 > gate.baseRequests
    }

    func start() {
        let limit = MonotonicClock.now.advanced(milliseconds: Self.retryMilliseconds)
        gate.withLock {
            $0.heldUntil = records.current.map(hasRecord) == true ? limit : MonotonicClock.now
        }
        worker.start { [self] in
            var last: (record: RecoveryRecord?, due: Tick) = (nil, MonotonicClock.now)
            var isIdle = false
            repeat {
                let current = records.current
                isIdle = current.map(hasRecord) != true
                guard let current, !isIdle else { continue }
                let before = state
                let record = isDesignatedWriter() ? content(of: current) : nil
                if record == nil { last.record = nil }
                if record != last.record || MonotonicClock.now >= last.due {
                    // A bucket that only accepts uploads would fail each retry for a plain record.
                    let isDone =
                        visitPlaces(current, record, isChanged: record != last.record)
                        || !isEncrypted
                    let pause = isDone ? Self.checkMilliseconds : Self.retryMilliseconds
                    last = (record, MonotonicClock.now.advanced(milliseconds: pause))
                } else if record == nil {
                    noteWrite(of: nil, failure: nil)
                }
                if state != before { stateChanged() }
            } while worker.wait(milliseconds: isIdle ? .max : Self.pollMilliseconds)
        }
    }

    /// Any thread may call this when the cluster's records have changed.
    func wake() { worker.wake() }

    /// Abandons the thread if its disk or bucket is unresponsive.
    func stop() { worker.stop(withinMilliseconds: Self.pollMilliseconds) }

    /// Plain backups that flags have set up need no record, until `martlet backup now` has no archive to mark.
    private func hasRecord(_ state: ClusterRecords.State) -> Bool {
        let values = state.config.backup.values
        return state.config.timeline != 0
            && (isEncrypted || values[.bucket] != nil || values[.continuous]?.number == 1
                || !state.config.replaces.isEmpty
                || state.archive.requestSecond > 0 && !configuration.backup.isContinuous)
    }

    /// Nil while a part is missing, so that a complete record is never replaced by less.
    private func content(of state: ClusterRecords.State) -> RecoveryRecord? {
        var record = RecoveryRecord.empty
        record.timeline = state.config.timeline
        record.parent = state.timeline?.parent ?? 0
        record.parentRevision = state.timeline?.parentRevision ?? 0
        record.confirmedSecond = state.archive.requestSecond
        record.settings = state.config.copy
        record.config = state.config
        record.config.proposal = .empty
        for setting in configuration.givenSettings where setting.isOfBackups {
            record.config.backup.values[setting] = setting.value(in: configuration)
        }
        guard isEncrypted else { return record }
        if let view = ca?.view.withLock({ $0 }) {
            let count = PrivateKey.all(pem: view.keys).count
            guard count > 0, count == view.record.authorities.count else { return nil }
            record.ca = view.record.withoutTokens
            record.caKeys = view.keys
        }
        record.flags = configuration.inheritedSettings
        record.flagNames = configuration.givenFlags
        record.peerURLs = state.members.flatMap(\.peerURLs)
        return record
    }

    /// Looks for a successor, and then writes `record` if there is one; returns whether all places have responded.
    private func visitPlaces(
        _ state: ClusterRecords.State, _ record: RecoveryRecord?, isChanged: Bool
    ) -> Bool {
        var folders: [RecoveryFolder] = []
        var successors: [UInt64] = []
        var failure: ArchiveError? = nil
        for place in places {
            do throws(ArchiveError) {
                let folder = try RecoveryFolder(place)
                successors += try Ancestry(folder: folder).successors(of: state.config.timeline)
                folders.append(folder)
            } catch {
                failure = error
                // Plain scheduled backups need no permission to list, and their record has no keys to lose.
                if !isEncrypted, isChanged || hasFailed {
                    folders.append(RecoveryFolder(unlisted: place))
                }
            }
        }
        guard !worker.stopping.isTriggered else { return true }
        if !successors.isEmpty || failure == nil { note(successor: successors.first ?? 0) }
        gate.withLock { $0.heldUntil = Tick(milliseconds: 0) }
        if self.state.successor == 0 {
            gate.withLock { $0.baseRequests = state.archive.baseRequests }
        }
        guard let record, permitsBackups else {
            noteWrite(of: nil, failure: nil)
            return failure == nil
        }
        if !isEncrypted { failure = nil }
        for folder in folders {
            do throws(ArchiveError) { try folder.write(record) } catch { failure = error }
        }
        if !worker.stopping.isTriggered { noteWrite(of: record, failure: failure) }
        return failure == nil
    }

    private func note(successor: UInt64) {
        let before = found.withLock { exchange(&$0.successor, with: successor) }
        guard successor != 0, successor != before else { return }
        logger.error(
            "a restored cluster has replaced this one, so stop one of the two",
            metadata: ["timeline": "\(successor.idText)"])
    }

    /// - Parameter record: nil if this member is not the one to write it.
    private func noteWrite(of record: RecoveryRecord?, failure: ArchiveError?) {
        if !exchange(&hasFailed, with: failure != nil), let failure {
            // Plain backups can be restored without the record.
            logger.log(
                level: isEncrypted ? .error : .warning,
                "failed to write the recovery record; will retry",
                metadata: ["error": "\(failure)"])
        }
        guard isEncrypted else { return }
        found.withLock { state in
            state.failure =
                failure == nil
                ? "" : "it cannot write the recovery record, for the reason in its log"
            state.isPending = record == nil || failure != nil
            if failure == nil { state.caGeneration = record?.ca.generation ?? 0 }
        }
    }
}
