// InitialMemberCheck.swift: an initial member without data verifies that the others are bootstrapping too.
// Belongs here: polling until that is known. Never here: what responses mean (BootstrapVerdict.swift), what is held
// back meanwhile (Replica).
// Why: a member that lost its disk and is started with its old flags while the others are down would vote as if it had
// never acknowledged anything, and committed entries could be lost.

internal import Etcd
internal import Glibc
internal import Host
internal import Logging
internal import Machine
internal import Member
internal import Raft
internal import Settings
internal import Storage

/// Polls the other initial members on a thread that exits when this member may vote or the node stops.
final class InitialMemberCheck: @unchecked Sendable {
    // @unchecked Sendable: `thread` belongs to the owner; `client` is set once.
    private let stored: StoredIdentity
    private var client: BootstrapClient
    /// Whether all initial members must respond, not just a quorum; true with `--martlet-members`.
    private let needsAll: Bool
    private let directory: DataDirectory
    private let logger: Logger
    private let worker = Worker("bootstrap check")
    /// The last warning that was logged; confined to the thread.
    private var lastWarning: BootstrapError?
    /// The URL at which the last queried member still runs etcd; confined to the thread.
    private var etcdURL: EndpointURL?
    /// The errors of this round's requests; confined to the thread.
    private var faults: [String] = []

    /// The pause between polls, each of which costs TLS handshakes: short at first, when members start together.
    static func pauseNanoseconds(after elapsed: UInt64) -> UInt64 {
        elapsed < fastRetryPeriodNanoseconds ? 50_000_000 : 1_000_000_000
    }
    private static let fastRetryPeriodNanoseconds: UInt64 = 10_000_000_000
    /// The interval between log lines about missing members.
    private static let reportIntervalNanoseconds: UInt64 = 5_000_000_000

    init(
        _ stored: StoredIdentity, client: BootstrapClient, needsAll: Bool = false,
        directory: DataDirectory, logger: Logger
    ) {
        self.stored = stored
        self.needsAll = needsAll
        self.client = client
        // Failures are expected while polling; a periodic warning summarizes them.
        self.client.failureLevel = .debug
        self.client.stopping = worker.stopping
        self.directory = directory
        self.logger = logger
    }

    func start(confirmed: @escaping @Sendable () -> Void, failed: @escaping @Sendable () -> Void) {
        worker.start { [self] in
            do throws(BootstrapError) {
                if try run() { confirmed() }
            } catch {
                logger.critical("\(error)")
                directory.releaseIdentity(after: error, logger: logger)
                failed()
            }
        }
    }

    func stop() { worker.stop() }

    /// Returns true once this member may vote, or false if the node stops first.
    private func run() throws(BootstrapError) -> Bool {
        let others = stored.initialMembers.filter { $0.member != stored.identity.member }
        let began = MonotonicClock.nanoseconds
        var lastReport = began
        while true {
            var verdicts: [BootstrapVerdict] = []
            faults = []
            for other in others {
                let verdict = queryVerdict(other)
                if let refusal = BootstrapError(verdict, to: stored.identity.member) {
                    throw refusal
                }
                verdicts.append(verdict)
            }
            if BootstrapVerdict.allowsVoting(verdicts, needsAll: needsAll) { return true }
            let now = MonotonicClock.nanoseconds
            if now - lastReport >= Self.reportIntervalNanoseconds {
                lastReport = now
                logMissingMembers(verdicts)
            }
            guard worker.stopping.pause(until: now + Self.pauseNanoseconds(after: now - began))
            else {
                return false
            }
        }
    }

    private func logMissingMembers(_ verdicts: [BootstrapVerdict]) {
        if verdicts.contains(.running) {
            return logger.warning(
                "waiting for the other initial members: the cluster is running, but has no leader to admit this member"
            )
        }
        let agreeing = verdicts.count { $0 == .agrees }
        let reason = Logger.MetadataValue.string(faults.joined(separator: "; "))
        guard !needsAll else {
            return logger.warning(
                """
                waiting for the other initial members: all of them must be running; if any was restarted in the \
                meantime, run "martlet bootstrap" again
                """,
                metadata: ["found": "\(agreeing)", "needed": "\(verdicts.count)", "reason": reason])
        }
        logger.warning(
            "waiting for the other initial members: a quorum of them must also be running without data",
            metadata: [
                "found": "\(agreeing)", "needed": "\(stored.initialMembers.count / 2)",
                "reason": reason,
            ])
    }

    private func queryVerdict(_ other: MemberRow) -> BootstrapVerdict {
        let own = stored.identity
        let request = BootstrapRequest.with { $0.memberID = own.member.rawValue }.encoded()
        var client = client
        client.onHandshakeFailure = { [self] url in
            if self.client.findsEtcd(at: url) { etcdURL = url }
        }
        etcdURL = nil
        for text in other.peerURLs {
            guard let url = EndpointURL(valid: text),
                let bytes = client.sendRequest(
                    url, .bootstrapRequest, request, failed: { self.faults.append($0) }),
                let response = BootstrapResponse(valid: bytes)
            else { continue }
            let verdict = BootstrapVerdict(response, to: own)
            if case .none = verdict {
                // A member of another cluster listens at that URL, so its response does not count.
                warnOnce(.otherCluster(running: response.clusterID, own: own.clusterID))
            }
            return verdict
        }
        guard let etcdURL else { return .none }
        warnOnce(.etcdRunning(url: "\(etcdURL)"))
        return .running
    }

    /// Logs a warning unless it equals the previous one.
    private func warnOnce(_ error: BootstrapError) {
        guard error != lastWarning else { return }
        lastWarning = error
        logger.warning("\(error)")
    }
}

extension DataDirectory {
    /// Removes the identity of a refused initial member, which has no data, so that the next start can rejoin.
    ///
    /// The refusal is persisted. Otherwise, if the refusing member were down at the next start, two members that lost
    /// their disks would bootstrap an empty cluster.
    func releaseIdentity(after refusal: BootstrapError, logger: Logger) {
        do throws(StorageError) {
            try removeIdentity(because: "\(refusal)")
        } catch {
            logger.error(
                "cannot persist the refusal; do not restart this member while the others are down",
                metadata: ["error": "\(error)"])
        }
    }
}
