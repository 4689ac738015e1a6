// ForcedStart.swift: when a start carries `--force-new-cluster` out, and what it says of it.
// Belongs here: the wait for the other members, messages. Never here: dropping them (Offline/ForcedCluster.swift).
// Why it waits: etcd drops the others at each start for as long as the flag is given. One that was forgotten would tear
// a healthy cluster apart.

internal import Etcd
internal import Logging
internal import Machine
internal import Member
internal import Offline
internal import Settings
internal import Storage
internal import Synchronization
internal import Transport

/// Waits for a leader after a start with the flag; without one, and without a majority, the others count as lost.
final class ForcedStart: Sendable {
    private let directory: DataDirectory
    private let pollsMin: Int
    private let logger: Logger
    private let stopping = StopSignal()
    private let thread = Mutex<SystemThread?>(nil)

    private static let pollMilliseconds = 100
    /// Looks without a leader after which there is none to come: 30 s, or as many election timeouts if they are longer.
    ///
    /// Counted and not timed: a process that was paused has to have had the time to hear the others.
    private static func pollsMin(electionTimeoutMilliseconds: Int) -> Int {
        30 * max(1000, electionTimeoutMilliseconds) / pollMilliseconds
    }
    /// Looks between two attempts to reach the others.
    private static let pollsPerAttempt = 50

    /// Nil if the flag is not given, or was heeded; before the store is opened.
    ///
    /// Finishes what an earlier start has begun: nothing else can open the store then.
    init?(
        _ configuration: Configuration, _ directory: DataDirectory, _ logger: Logger
    ) throws(NodeError) {
        self.directory = directory
        self.logger = logger
        pollsMin = Self.pollsMin(
            electionTimeoutMilliseconds: configuration.electionTimeoutMilliseconds)
        let isWanted = try Self.withNodeErrors { () throws(CommandError) in
            guard configuration.forceNewCluster else {
                try ForcedCluster.clearMark(in: directory)
                return false
            }
            guard try !ForcedCluster.isApplied(in: directory) else {
                logger.warning(
                    "--force-new-cluster was already applied and is ignored: remove the flag")
                return false
            }
            guard let cluster = try ForcedCluster.finishInterrupted(in: directory) else {
                return true
            }
            Self.logNewCluster(cluster, dropped: [], logger)
            return false
        }
        guard isWanted else { return nil }
    }

    /// Begins to wait.
    ///
    /// - Parameter ended: told to end the node if the others are lost: then `force` is due.
    func start(_ node: ServerNode, ended: @escaping @Sendable (NodeExitReason) -> Void) {
        let (status, pages, ownID) = (node.status, node.pages, node.identity.memberID)
        let waiting = SystemThread { [self] in
            var polls = 0
            var hasWarned = false
            while stopping.pause(
                until: MonotonicClock.nanoseconds + UInt64(Self.pollMilliseconds) * 1_000_000)
            {
                guard status.hadNoLeader else {
                    if settle() { return }
                    continue
                }
                // A loop that hangs hears nobody.
                guard status.hungLoop == nil else { continue }
                polls += 1
                guard polls % Self.pollsPerAttempt == 0 else { continue }
                if status.isURLUnconfirmed {
                    // The others never dial this address, so whether they run says nothing about this process.
                    if polls == Self.pollsPerAttempt { warnOfCopy() }
                    if polls >= pollsMin, !stopping.isTriggered { return ended(.leaderless) }
                } else if let reached = reachableMajority(pages, ownID) {
                    // It may be about to elect a leader, however long that takes.
                    if !hasWarned, !reached.isEmpty { warnOfMajority(reached) }
                    (polls, hasWarned) = (0, !reached.isEmpty)
                } else if polls >= pollsMin, !stopping.isTriggered {
                    return ended(.leaderless)
                }
            }
        }
        thread.withLock { $0 = waiting }
    }

    /// Ends the wait.
    ///
    /// - Parameter isLast: whether the process ends: then an address that does not answer is not waited for.
    func stop(isLast: Bool) {
        stopping.trigger()
        if !isLast { thread.withLock { $0 }?.join() }
    }

    private func warnOfCopy() {
        logger.warning(
            """
            --force-new-cluster: no member table lists this peer URL, so this directory counts as a copy. Unless a \
            member connects to it, it becomes a separate cluster, even if the others are running
            """)
    }

    private func warnOfMajority(_ reached: [String]) {
        logger.warning(
            "--force-new-cluster: a majority can be reached, so no member is dropped",
            metadata: ["reached": "\(reached.joined(separator: ", "))"])
    }

    /// The other voters that take connections, if they are a majority with this one; empty if that can't be told.
    private func reachableMajority(_ pages: PageStore, _ ownID: UInt64) -> [String]? {
        let voters: [MemberRow]
        do throws(StorageError) {
            voters = try LoopStore(pages: pages) { _ in }.read { (reader, _) throws(StorageError) in
                try MemberTable(connection: reader.connection).all()
            }.filter { $0.role == .voter }
        } catch {
            // Without tables there is nothing to begin a cluster with.
            return []
        }
        let reached = voters.filter { $0.id != ownID }.compactMap { row in
            row.peerURLs.first { text in
                guard !stopping.isTriggered, let url = EndpointURL(valid: text) else { return false }
                return ClientTarget(host: url.host, port: url.port).acceptsConnections
            }
        }
        return reached.count + 1 > voters.count / 2 ? reached : nil
    }

    /// Notes that the flag was heeded; false if that can't be written down yet.
    private func settle() -> Bool {
        do throws(CommandError) {
            try ForcedCluster.markApplied(in: directory)
        } catch {
            return false
        }
        logger.warning(
            "--force-new-cluster: there is a leader, so no member is dropped: start without the flag"
        )
        return true
    }

    /// Makes the member of a directory the only one of a new cluster; nothing runs on it.
    static func force(in directory: DataDirectory, _ logger: Logger) throws(NodeError) {
        logger.warning("--force-new-cluster: the other members are lost, and are dropped")
        let (members, cluster) = try withNodeErrors { () throws(CommandError) in
            try ForcedCluster.dropOtherMembers(in: directory)
        }
        logNewCluster(cluster, dropped: members, logger)
    }

    private static func logNewCluster(_ cluster: UInt64, dropped members: [String], _ logger: Logger) {
        logger.warning(
            """
            --force-new-cluster: this member is the only one of a new cluster, and keeps all of its data. Remove \
            the flag, and add the other members again with empty data directories
            """,
            metadata: [
                "dropped": "\(members.joined(separator: ", "))", "cluster": "\(cluster.idText)",
            ])
    }

    private static func withNodeErrors<Result>(
        _ body: () throws(CommandError) -> Result
    ) throws(NodeError) -> Result {
        do throws(CommandError) {
            return try body()
        } catch {
            throw .offline(error)
        }
    }
}
