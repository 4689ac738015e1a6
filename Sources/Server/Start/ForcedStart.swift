// ForcedStart.swift: decides when `--force-new-cluster` takes effect, and logs the outcome.
// Belongs here: the wait for the other members, messages. Never here: dropping them (Offline/ForcedCluster.swift).
// Why it waits: etcd drops the other members at every start with the flag, so a forgotten flag splits a healthy
// cluster.

internal import Etcd
internal import Host
internal import Logging
internal import Machine
internal import Member
internal import Offline
internal import Raft
internal import Settings
internal import Storage
internal import Synchronization
internal import Transport

/// Waits for a leader after a start with the flag; peers count as lost if there is no leader and no reachable majority.
final class ForcedStart: Sendable {
    private let directory: DataDirectory
    private let advertisedURLs: [EndpointURL]
    private let pollsMin: Int
    private let logger: Logger
    private let worker = Worker("forced start")

    private static let pollMilliseconds = 100
    /// The number of leaderless polls before giving up: 30 s, or 30 election timeouts if that is longer.
    ///
    /// Polls are counted instead of elapsed time, so that a process that was paused still has time to hear from peers.
    private static func pollsMin(electionTimeoutMilliseconds: Int) -> Int {
        30 * max(1000, electionTimeoutMilliseconds) / pollMilliseconds
    }
    /// The number of polls between two attempts to connect to the other members.
    private static let pollsPerAttempt = 50

    /// Returns nil if the flag is not set or was already applied; must be called before the store is opened.
    ///
    /// Also completes a forced start that was interrupted, because the store cannot be opened until then.
    init?(
        configuration: Configuration, directory: DataDirectory, logger: Logger
    ) throws(NodeError) {
        self.directory = directory
        self.logger = logger
        advertisedURLs = configuration.initialAdvertisePeerURLs
        pollsMin = Self.pollsMin(
            electionTimeoutMilliseconds: configuration.electionTimeoutMilliseconds)
        let isWanted = try wrappingErrors(in: NodeError.offline) { () throws(CommandError) in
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

    /// Starts waiting; calls `ended` if the other members are lost, after which the caller must call `force`.
    func start(_ node: ServerNode, ended: @escaping @Sendable (NodeExitReason) -> Void) {
        let status = node.status
        let pages = node.pages
        let ownID = node.identity.member
        let peers = node.metrics.peers
        worker.start { [self] in
            var polls = 0
            var hasWarned = false
            while worker.wait(milliseconds: UInt64(Self.pollMilliseconds)) {
                guard status.raft.hasNeverHadLeader else {
                    if markFlagApplied() { return }
                    continue
                }
                // A hung event loop cannot hear from a leader, so this poll does not count.
                guard status.threads.hungLoop == nil else { continue }
                polls += 1
                guard polls % Self.pollsPerAttempt == 0 else { continue }
                // With an unreadable member table, there is no usable data for a new cluster either.
                guard let members = members(in: pages) else {
                    polls = 0
                    continue
                }
                if status.handshake.isURLUnconfirmed, !mayBeListed(as: ownID, in: members) {
                    // Peers never dial this process's address, so even a reachable majority may never give it a leader.
                    if polls == Self.pollsPerAttempt { warnOfCopy() }
                    if polls >= pollsMin, !worker.stopping.isTriggered { return ended(.leaderless) }
                } else if let reached = reachableMajority(members, ownID, peers) {
                    // A reachable majority may still elect a leader, so restart the count.
                    if !hasWarned, !reached.isEmpty { warnOfMajority(reached) }
                    polls = 0
                    hasWarned = true
                } else if polls >= pollsMin, !worker.stopping.isTriggered {
                    return ended(.leaderless)
                }
            }
        }
    }

    /// Stops waiting; `isLast` means that the process is exiting, so a pending connection attempt is not awaited.
    func stop(isLast: Bool) {
        worker.cancel()
        if !isLast { worker.join() }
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

    private func members(in pages: PageStore) -> [MemberRow]? {
        do throws(StorageError) {
            return try LoopStore(pages: pages) { _ in }.read { (reader, _) throws(StorageError) in
                try MemberTable(connection: reader.connection).all()
            }
        } catch {
            logger.warning("--force-new-cluster: cannot read the member table: \(error)")
            return nil
        }
    }

    /// Whether an advertised URL may be another spelling of a listed one; true in doubt, which only makes a copy wait.
    private func mayBeListed(as ownID: MemberID, in members: [MemberRow]) -> Bool {
        let listed = members.filter { $0.member == ownID }.flatMap(\.peerURLs)
            .compactMap(EndpointURL.init(valid:))
        let names = SystemResolver()
        do throws(LookupError) {
            for own in advertisedURLs {
                for url in listed where url.port == own.port {
                    let addresses = Set(try names.addresses(own.host))
                    if !addresses.isDisjoint(with: try names.addresses(url.host)) { return true }
                }
            }
            return false
        } catch {
            let hosts = (advertisedURLs + listed).map(\.host).joined(separator: " and ")
            logger.warning("--force-new-cluster: to clone, \(hosts) must resolve: \(error)")
            return true
        }
    }

    /// The URLs of other voters that are connected or accept connections; nil if they and this member are no majority.
    private func reachableMajority(
        _ members: [MemberRow], _ ownID: MemberID, _ peers: PeerMetrics
    ) -> [String]? {
        let voters = members.filter { $0.role == .voter }
        let reached = voters.filter { $0.member != ownID }.compactMap { row in
            row.peerURLs.first { text in
                guard !worker.stopping.isTriggered, let url = EndpointURL(valid: text) else {
                    return false
                }
                return peers.counts(of: row.member).isActive.value > 0
                    || ClientTarget(host: url.host, port: url.port).acceptsConnections
            }
        }
        return reached.count + 1 > voters.count / 2 ? reached : nil
    }

    /// Marks the flag as applied; returns false if the mark cannot be persisted yet.
    private func markFlagApplied() -> Bool {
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

    /// Makes the directory's member the sole member of a new cluster; no node may be running on the directory.
    static func force(in directory: DataDirectory, _ logger: Logger) throws(NodeError) {
        logger.warning("--force-new-cluster: the other members are lost, and are dropped")
        let (members, cluster) = try wrappingErrors(in: NodeError.offline) {
            () throws(CommandError) in
            try ForcedCluster.dropOtherMembers(in: directory)
        }
        logNewCluster(cluster, dropped: members, logger)
    }

    private static func logNewCluster(
        _ cluster: UInt64, dropped members: [String], _ logger: Logger
    ) {
        logger.warning(
            """
            --force-new-cluster: this member is the only one of a new cluster, and keeps all of its data. Remove \
            the flag, and add the other members again with empty data directories
            """,
            metadata: [
                "dropped": "\(members.joined(separator: ", "))", "cluster": "\(cluster.idText)",
            ])
    }
}
