// RecoveryThread.swift: keeps the recovery record beside the encrypted backups, and looks there for a successor.
// Belongs here: when it is written, and what goes into it. Never here: its format (EncryptedArchive.swift).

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
        /// Why the record could not be written.
        var failure = ""
        /// The timeline of a cluster that has replaced this one, or 0.
        var successor: UInt64 = 0
        /// False once this member, as the writer, has stored the record with its present key.
        var isPending = false
        /// The generation of the CA's record in the last one that this member has stored as the writer.
        var caGeneration: UInt64 = 0
    }

    private let places: [EncryptedArchive]
    private let content: @Sendable () -> RecoveryRecord?
    private let isDesignatedWriter: @Sendable () -> Bool
    private let status: SharedStatus
    private let logger: Logger
    private let worker = Worker("recovery record")
    private let stateChanged: @Sendable () -> Void
    private let found = Mutex(State(isPending: true))

    private static let pollMilliseconds: UInt64 = 1000
    private static let checkMilliseconds: UInt64 = 30_000
    private static let retryMilliseconds: UInt64 = 5000

    /// Nil unless the member writes encrypted backups.
    init?(
        backups: Backups, plan: Backups.Plan, bucket: S3Bucket?,
        isDesignatedWriter: @escaping @Sendable () -> Bool
    ) {
        let buckets: [S3Bucket?] =
            (bucket == nil ? [] : [bucket]) + (plan.settings.directory.isEmpty ? [] : [nil])
        guard !plan.keys.isEmpty, !buckets.isEmpty else { return nil }
        places = buckets.map { [stopping = worker.stopping] in
            EncryptedArchive(backups.archive(of: plan, in: $0, stopping: stopping), keys: plan.keys)
        }
        self.isDesignatedWriter = isDesignatedWriter
        status = backups.inbox.status
        logger = backups.logger
        stateChanged = backups.recoveryChanged
        var effective = backups.configuration
        effective.backup = plan.settings
        content = { [records = backups.records, ca = backups.ca, effective] in
            records.current.flatMap { Self.record($0, effective, ca: ca?.view.withLock { $0 }) }
        }
    }

    var state: State { found.withLock { $0 } }

    /// Nil while a part is missing, so that a complete record is never replaced by less.
    private static func record(
        _ state: ClusterRecords.State, _ configuration: Configuration, ca: CAKeeper.View?
    )
        -> RecoveryRecord?
    {
        guard state.config.timeline != 0,
            ca.map({
                !$0.keys.isEmpty
                    && PrivateKey.all(pem: $0.keys).count == $0.record.authorities.count
            }) != false
        else { return nil }
        return .with { record in
            record.timeline = state.config.timeline
            record.config = state.config
            record.config.proposal = .empty
            for setting in configuration.givenSettings where setting.isOfBackups {
                record.config.backup.values[setting] = setting.value(in: configuration)
            }
            record.ca = ca?.record.withoutTokens ?? .empty
            record.caKeys = ca?.keys ?? ""
            record.flags = configuration.inheritedSettings
            record.peerURLs = state.members.flatMap(\.peerURLs)
        }
    }

    func start() {
        worker.start { [self] in
            var last: (record: RecoveryRecord?, due: Tick) = (nil, MonotonicClock.now)
            repeat {
                let before = state
                defer { if state != before { stateChanged() } }
                // A member of the old cluster that comes back alone must find the successor too.
                let writes = isDesignatedWriter()
                guard writes || status.raft.leader == nil else {
                    found.withLock { $0 = State(isPending: true) }
                    last.record = nil
                    continue
                }
                guard let record = content(),
                    writes && record != last.record || MonotonicClock.now >= last.due
                else { continue }
                let pause =
                    visitPlaces(record, writes: writes)
                    ? Self.checkMilliseconds : Self.retryMilliseconds
                last = (writes ? record : nil, MonotonicClock.now.advanced(milliseconds: pause))
            } while worker.wait(milliseconds: Self.pollMilliseconds)
        }
    }

    /// Abandons the thread if its disk or bucket is unresponsive.
    func stop() { worker.stop(withinMilliseconds: Self.pollMilliseconds) }

    /// Returns whether all places have responded.
    private func visitPlaces(_ record: RecoveryRecord, writes: Bool) -> Bool {
        let before = state
        var successor: UInt64 = 0
        var failure: ArchiveError? = nil
        for place in places {
            do throws(ArchiveError) {
                let stored = try place.recoveryRecords()
                // A successor with a retired key cannot read this cluster's record, and so leaves no notice.
                let heir = stored.first { $0.config.replaces.contains(record.timeline.idText) }
                successor = try place.successor(of: record.timeline) ?? heir?.timeline ?? successor
                guard writes else { continue }
                try place.write(record, unlessAmong: stored)
                try place.announce(record, among: stored)
            } catch {
                failure = error
            }
        }
        guard !worker.stopping.isTriggered else { return true }
        if let failure, before.failure.isEmpty {
            logger.error(
                "failed to write the recovery record; will retry", metadata: ["error": "\(failure)"]
            )
        }
        if successor != 0, successor != before.successor {
            logger.error(
                "a restored cluster has replaced this one, so stop one of the two",
                metadata: ["timeline": "\(successor.idText)"])
        }
        let text =
            failure == nil ? "" : "it cannot write the recovery record, for the reason in its log"
        found.withLock {
            $0.failure = text
            $0.isPending = !writes || failure != nil
            if !$0.isPending { $0.caGeneration = record.ca.generation }
            if successor != 0 || failure == nil { $0.successor = successor }
        }
        return failure == nil
    }
}
