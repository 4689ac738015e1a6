// ServerNode+Log.swift: log messages for replica and store events, and log levels for peer events.
// Belongs here: messages and levels. Never here: acting on the events (ServerNode.swift).

internal import Calls
internal import Etcd
internal import Logging
internal import Member
internal import Raft
internal import Storage
internal import Transport

extension ServerNode {
    /// Logged when this member learns of its removal; up to the colon it is etcd's text, which start scripts match.
    static let removedText: Logger.Message =
        """
        the member has been permanently removed from the cluster: stopping. If you removed it, it can return as a \
        new member: see "Join again" in ManagedCA.md, or use "etcdctl member add" and an empty data directory. If \
        nobody removed it, do not add it: see "Unmounted data disk" in Troubleshooting.md
        """

    private static func log(_ decision: OversizedBatch.Decision, index: LogIndex, _ logger: Logger)
    {
        let step: String
        switch decision {
        case .wait: step = "waiting for the other members to commit it"
        case .fetchSnapshot: step = "catching up by a snapshot"
        case .accept: step = "accepting it while it fits, because the quorum needs this member"
        case .refuse:
            step =
                "writes are blocked: start any member that is down, or restart this one with more memory"
        }
        logger.log(
            level: decision == .refuse ? .error : .warning,
            "memory budget: a batch of the leader is too large; \(step)",
            metadata: ["index": "\(index.rawValue)"])
    }

    static func log(_ event: ReplicaEvent, _ logger: Logger) {
        switch event {
        case .readable: logger.debug("the store is readable")
        case .becameLeader(let term):
            logger.info("became leader", metadata: ["term": "\(term.rawValue)"])
        case .leaderChanged(let term, leader: nil):
            logger.warning("no leader", metadata: ["term": "\(term.rawValue)"])
        case .leaderChanged(let term, let leader?):
            logger.info(
                "following a leader",
                metadata: ["term": "\(term.rawValue)", "leader": "\(leader.idText)"])
        case .transferringLeadership(let target, let reason):
            logger.info(
                "transferring leadership",
                metadata: ["to": "\(target.idText)", "reason": "\(reason)"])
        // MembershipLog and QuotaMetrics log these.
        case .membersChanged, .removed, .quotaRuleReached, .quotaRuleChanged: break
        case .corrupt(let error): log(badPage: error, logger)
        case .repaired: logger.info("repaired the database")
        case .otherIncarnation(let member): log(otherIncarnationOf: member, logger)
        case .logWentBackwards(let member, let acknowledged, let last):
            logRegression(
                of: member, from: "\(acknowledged.rawValue)", to: "\(last.rawValue)", logger)
        case .requestFailed(.tooLarge(let what)):
            logger.warning(
                "a request was too large and had no effect", metadata: ["cause": "\(what)"])
        case .requestFailed(let error):
            logger.error(
                "requests failed with a storage error", metadata: ["error": "\(error)"])
        case .batchRepeated(let error):
            logger.error(
                "a cached page changed in memory and was read again; check this host's memory",
                metadata: ["error": "\(error)"])
        case .batchExceedsBudget(let index, let decision): log(decision, index: index, logger)
        case .logCorrupt(let error):
            logger.error(
                "cannot read old Raft log entries; lagging members will receive a snapshot",
                metadata: ["error": "\(error)"])
        case .stopped(let error): log(fatal: error, logger)
        case .readinessChanged(let health): log(health, logger)
        case .movingVote(let member, let reason):
            logger.info(
                "changing a member's vote",
                metadata: ["member": "\(member.idText)", "reason": "\(reason)"])
        case .compacted(let revision):
            logger.info("finished compaction", metadata: ["compact-revision": "\(revision)"])
        case .cleanedUp(let wasRequested):
            logger.info(
                "finished cleanup of overwritten values",
                metadata: ["trigger": "\(wasRequested ? "defrag" : "schedule")"])
        case .compactionPaused(let revision):
            logger.info(
                "compaction waits for a snapshot or another long read",
                metadata: ["compact-revision": "\(revision)"])
        case .diskFull(true): logger.error("no space on the disk: writes are refused")
        case .diskFull(false): logger.info("the disk has space again")
        case .quotaNear(let bytes, let quota):
            logger.warning(
                "the quota is nearly used up: compact, delete, or raise quota-backend-bytes",
                metadata: ["in-use": "\(bytes)", "quota": "\(quota)"])
        case .quotaReached(true):
            logger.error(
                """
                the quota is used up: puts are refused until deletions and a compaction have freed space, or \
                quota-backend-bytes is raised
                """)
        case .quotaReached(false): logger.info("the database is below the quota again")
        case .format(let format, let isAccepted): log(format, isAccepted: isAccepted, logger)
        }
    }

    private static func log(fatal error: StorageError, _ logger: Logger) {
        let message: Logger.Message =
            switch error {
            case .logDivergence: "log divergence: stopping"
            default: "unrecoverable storage error: stopping"
            }
        logger.critical(message, metadata: ["error": "\(error)"])
    }

    private static func log(_ health: MemberHealth, _ logger: Logger) {
        guard let reason = health.unreadiness else { return logger.info("the member serves again") }
        logger.warning(
            health.turnsClientsAway
                ? "turning clients away, so that they use other members"
                : "the member is not ready",
            metadata: ["reason": "it \(reason)"])
    }

    private static func log(badPage error: StorageError, _ logger: Logger) {
        let message: Logger.Message =
            if case .unreadablePage = error {
                "cannot read a database page: retrying, and repairing it from another member, if there is one"
            } else {
                "the database is corrupt: repairing it from another member, if there is one"
            }
        logger.error(message, metadata: ["error": "\(error)"])
    }

    private static func log(otherIncarnationOf member: MemberID, _ logger: Logger) {
        logger.error(
            """
            a member has the same cluster ID, but data of another cluster incarnation: one of the two clusters \
            was bootstrapped again. Stop all members, then copy all data directories, and see "Split brain" in \
            Troubleshooting.md
            """, metadata: ["member": "\(member.idText)"])
    }

    private static func logRegression(
        of member: MemberID, from acknowledged: String, to last: String, _ logger: Logger
    ) {
        logger.error(
            """
            a member's log went backwards: it has lost entries that it acknowledged. Check whether its disk \
            was lost or restored from an older image. If it keeps running, it receives the entries again, and \
            does not vote for a member that lacks them. See "Disk images" in Troubleshooting.md
            """,
            metadata: [
                "member": "\(member.idText)", "acknowledged": "\(acknowledged)",
                "last entry": "\(last)",
            ])
    }

    private static func log(_ format: StoreFormat, isAccepted: Bool, _ logger: Logger) {
        guard !isAccepted else { return logger.info("the cluster uses storage format \(format)") }
        logger.warning(
            """
            the cluster uses storage format \(format), so --martlet-plain-values has no effect until you run \
            "martlet format 1"
            """)
    }

    static func log(_ report: CheckpointReport, _ logger: Logger) {
        switch report {
        case .written(let index, let pageCount):
            logger.debug(
                "wrote a checkpoint",
                metadata: ["index": "\(index.rawValue)", "pages": "\(pageCount)"])
        case .failed(let error):
            logger.error("failed to write a checkpoint", metadata: ["error": "\(error)"])
        case .repaired(let page):
            logger.warning(
                "rewrote a corrupt page of the database file",
                metadata: ["page": "\(page)"])
        case .readable(let pageCount):
            logger.info(
                "database pages are readable again, and intact", metadata: ["pages": "\(pageCount)"]
            )
        case .checking, .corrupt: break
        case .unreadable(let error):
            logger.error(
                "the database file could not be checked", metadata: ["error": "\(error)"])
        }
    }

    static func log(_ opened: OpenedStore, in directory: DataDirectory, _ logger: Logger) {
        if let advice = directory.log.advice { logger.warning("\(advice)") }
        if let torn = opened.tornTail {
            logger.warning(
                "truncated a torn write at the end of the WAL",
                metadata: [
                    "file": "\(torn.file)", "offset": "\(torn.offset)", "bytes": "\(torn.bytes)",
                ])
        }
        if opened.log.wasBoundWrong {
            logger.warning(
                """
                the WAL reaches beyond its recorded bound; its files were copied while the member ran, or the \
                disk lost a write
                """)
        }
        if let corruption = opened.logCorruption {
            log(ReplicaEvent.logCorrupt(corruption), logger)
        }
        switch opened.installed {
        case .nothing: break
        case .installed(let state):
            logger.info(
                "installed a snapshot",
                metadata: ["index": "\(state.index)", "revision": "\(state.header.revision)"])
        case .discarded(let reason):
            logger.warning("dropped a snapshot", metadata: ["reason": "\(reason)"])
        }
    }
}

extension PeerEvent {
    /// The peer's ID as a field, to which the log handler adds its name.
    var metadata: Logger.Metadata {
        switch self {
        case .connected(let id, _, _, _), .lost(let id, _, _, _), .refused(let id, _, _, _, _),
            .dialFailed(let id, _, _, _):
            id == 0 ? [:] : ["member": .string(id.idText)]
        case .handshakeFailed, .acceptFailed, .certificateReloadFailed, .certificates: [:]
        }
    }

    // Connections open and close whenever members restart, so only events that need an operator are warnings.
    var level: Logger.Level {
        switch self {
        case .connected(_, .log, _, isDialed: true): .info
        case .connected: .debug
        // A member that is looking for a cluster polls, so these connections close all the time.
        case .lost(_, .bootstrap, _, _): .debug
        case .lost: .info
        case .refused, .handshakeFailed, .acceptFailed, .dialFailed, .certificateReloadFailed,
            .certificates:
            .warning
        }
    }
}
