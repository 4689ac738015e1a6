// EtcdReplay.swift: replays onto the new store the requests that are in etcd's WAL but not in its database.
// Belongs here: entry order and batching. Never here: decoding requests (EtcdLoggedRequest.swift), deciding whether
// etcd applied them (EtcdApplier.swift).
// No request that may have been acknowledged is skipped: one that cannot be replayed aborts the import.

internal import Etcd
internal import Member
internal import Raft
internal import Storage

/// The WAL entries that an etcd database has not applied yet.
package struct EtcdReplay {
    /// A request and the principal that made it.
    struct Step {
        /// The index of the WAL entry.
        let entry: UInt64
        let body: ReplicaRequest.Body
        /// The request's encoded size.
        let byteCount: Int
        let authority: Principal
    }

    let steps: [Step]
    let entryCount: Int
    let firstIndex: UInt64
    package let lastIndex: UInt64
    /// The number of entries beyond the commit index.
    let uncommitted: Int
    /// The WAL directory, for error messages.
    private let path: String
    /// The database's alarms, which were active when etcd applied the following entries.
    private let alarms: [AlarmRow]

    /// Limits per transaction, in addition to `changesPerBatchMax`: the store accepts 64 MiB and 65,536 pages at once.
    private static let requestsPerBatch = 1000
    private static let bytesPerBatch = 8 << 20

    /// - Parameter index: the database's consistent index, after which the entries of `log` must start.
    init(
        _ log: EtcdLog, after index: UInt64, path: String, alarms: [AlarmRow] = []
    ) throws(CommandError) {
        let last = log.entries.last?.index ?? index
        guard log.outline.committed <= last else {
            // The member stopped after receiving a snapshot from its leader but before installing it.
            throw .refused(
                "\(path): entries through \(log.outline.committed) are committed, but the log and the database "
                    + "have them through \(last) only. \(Self.advice)")
        }
        var steps: [Step] = []
        var expected = index + 1
        for entry in log.entries {
            guard entry.index == expected else {
                throw .refused(
                    "\(path): the log continues with entry \(entry.index), but the database ends with "
                        + "entry \(index): entry \(expected) is missing. \(Self.advice)")
            }
            expected += 1
            // Skip no-ops and membership changes: the new cluster's members are determined separately.
            guard entry.type == 0, !entry.data.isEmpty else { continue }
            do throws(EtcdRequestError) {
                let request = try EtcdLoggedRequest(entry.data)
                for change in request.changes {
                    steps.append(
                        Step(
                            entry: entry.index, body: try change.body(entry: entry.index),
                            byteCount: change.message.count,
                            authority: request.authority(of: change)))
                }
            } catch {
                throw Self.failure(error, entry.index, log, after: index, path)
            }
        }
        self.steps = steps
        self.path = path
        self.alarms = alarms
        entryCount = log.entries.count
        firstIndex = index + 1
        lastIndex = expected - 1
        uncommitted = log.entries.count { $0.index > log.outline.committed }
    }

    private static func failure(
        _ error: EtcdRequestError, _ entry: UInt64, _ log: EtcdLog, after index: UInt64,
        _ path: String
    ) -> CommandError {
        switch error {
        case .wire(let error): .corrupt(file: path, reason: "entry \(entry): \(error)")
        case .unknown(let field):
            .refused(
                "\(path): the database has everything up to entry \(index), the log continues to "
                    + "entry \(log.entries.last?.index ?? index), and entry \(entry) holds a "
                    + "request of an unknown type (\(field)). \(advice)")
        case .password:
            .refused(
                "\(path): entry \(entry) sets a password that bcrypt does not accept. \(advice)")
        case .emptyPassword:
            .refused(
                "\(path): entry \(entry) sets an empty password, which etcd accepts up to 3.4 and "
                    + "treats as no password since 3.5. \(advice)")
        }
    }

    private static let advice =
        "Start etcd on this directory once and stop it with SIGTERM, or import a snapshot from \"etcdctl "
        + "snapshot save\""

    /// Applies the requests in log order.
    package func run(on builder: StoreBuilder, cluster: NewCluster) throws(CommandError) {
        guard !steps.isEmpty else { return }
        let progress = Progress(
            "replaying the log", total: UInt64(steps.count), isQuiet: builder.isQuiet)
        // The importer merged NOSPACE alarms into one. Restore all: the WAL may clear one while others stay active.
        try builder.write { (connection) throws(StorageError) in
            try EtcdAlarms.raise(alarms, on: connection)
        }
        var settings = ExecutorSettings()
        // An etcd that was restored from Martlet's snapshot still has its rules, and has ignored them.
        settings.enforcesQuotaRules = false
        let executor = try withStorageErrors(in: builder.path) { () throws(StorageError) in
            try Executor(
                connection: builder.openConnection(), identity: cluster.identity,
                settings: settings, leaseIDs: LeaseIDGenerator(seed: 0),
                now: Tick(milliseconds: 0), leaseGrace: 0)
        }
        let applier = EtcdApplier(executor: executor)
        var done = 0
        var refused = 0
        while done < steps.count {
            try builder.begin()
            executor.beginBatch(
                now: Tick(milliseconds: 0), term: Term(StoreBuilder.term), bytesInUse: 0,
                isDiskFull: false, recordsEvents: false)
            var requests = 0
            var bytes = 0
            while done < steps.count, requests < Self.requestsPerBatch, bytes < Self.bytesPerBatch,
                executor.changesInBatch < ReplicaLimits.changesPerBatchMax
            {
                if try !apply(steps[done], by: applier, builder.path) { refused += 1 }
                bytes += steps[done].byteCount
                requests += 1
                done += 1
            }
            try builder.commit()
            progress.update(UInt64(done))
        }
        try builder.write { (connection) throws(StorageError) in
            try EtcdAlarms.attributeToQuota(on: connection)
        }
        progress.finish(
            "\(steps.count) requests of entries \(firstIndex) to \(lastIndex)"
                + (refused == 0 ? "" : ", \(refused) of them rejected, as etcd would")
                + (uncommitted == 0
                    ? "" : "; the last \(uncommitted) entries were not known to be committed"))
    }

    /// Applies one request; returns false if it is rejected.
    private func apply(
        _ step: Step, by applier: EtcdApplier, _ store: String
    ) throws(CommandError) -> Bool {
        let outcome: EtcdOutcome
        do throws(RequestFailure) {
            outcome = try applier.apply(step.body, by: step.authority)
        } catch {
            guard case .store(let failure) = error else {
                preconditionFailure("the applier reports rejections in its outcome")
            }
            throw .store(failure, directory: store)
        }
        switch outcome {
        case .applied: return true
        case .refused: return false
        case .stopped(let reason):
            throw .refused(
                "\(path): entry \(step.entry) cannot be applied exactly as etcd would: \(reason). "
                    + Self.advice)
        }
    }
}
