// ServerNode+Log.swift: what a member's log says of its replica and its store, and how loud its connections are.
// Belongs here: words and levels. Never here: what is done about it (ServerNode.swift).

internal import Calls
internal import Etcd
internal import Logging
internal import Member
internal import Storage
internal import Transport

extension ServerNode {
    /// What a member says that learns of its removal; up to the colon in etcd's words, which start scripts look for.
    static let removedText: Logger.Message =
        """
        the member has been permanently removed from the cluster: stopping. If you removed it, it can join again by \
        "etcdctl member add", with an empty directory. If nobody did, do not add it: see "A disk that is not mounted" \
        in Operations.md
        """

    static func log(_ event: ReplicaEvent, _ logger: Logger) {
        switch event {
        case .readable: logger.debug("the store can be read")
        case .becameLeader(let term):
            logger.info("became leader", metadata: ["term": "\(term)"])
        case .leaderChanged(let term, leader: 0):
            logger.warning("no leader", metadata: ["term": "\(term)"])
        case .leaderChanged(let term, let leader):
            logger.info(
                "a leader is known", metadata: ["term": "\(term)", "leader": "\(leader.idText)"])
        case .handingOver(let target, let reason):
            logger.info(
                "handing leadership over",
                metadata: ["to": "\(target.idText)", "reason": "\(reason)"])
        case .membersChanged(let rows, _):
            logger.info(
                "the members are known",
                metadata: ["members": "\(rows.map { $0.id.idText }.joined(separator: ","))"])
        case .damaged(let error):
            logger.error(
                "the database is damaged: repairing it from another member, if there is one",
                metadata: ["error": "\(error)"])
        case .mended: logger.info("the database is whole again")
        case .otherIncarnation(let member):
            logger.error(
                """
                a member has the same cluster ID, but data of another beginning: one of the two clusters was begun \
                anew. Stop all members, then copy all data directories, and see "Two clusters under one ID" in \
                Operations.md
                """, metadata: ["member": "\(member.idText)"])
        case .logWentBackwards(let member, let acknowledged, let last):
            logger.error(
                """
                a member's log went backwards: it has lost entries that it acknowledged. Was its disk lost, or \
                restored from an older image? If it goes on, it gets them again, and votes for no member that lacks \
                them. See "Disk images" in Operations.md
                """,
                metadata: [
                    "member": "\(member.idText)", "acknowledged": "\(acknowledged)",
                    "last entry": "\(last)",
                ])
        case .removed:
            logger.critical(removedText)
        case .requestFailed(let error):
            logger.error(
                "requests failed on an error of the store", metadata: ["error": "\(error)"])
        case .logDamaged(let error):
            logger.error(
                "old entries of the log can't be read: members that lag get a snapshot",
                metadata: ["error": "\(error)"])
        case .stopped(let error):
            logger.critical("the store can't go on: stopping", metadata: ["error": "\(error)"])
        case .compacted(let revision):
            logger.info("finished compaction", metadata: ["compact-revision": "\(revision)"])
        case .diskFull(true): logger.error("no space on the disk: writes are refused")
        case .diskFull(false): logger.info("the disk has space again")
        case .quotaNear(let bytes, let quota):
            logger.warning(
                "the quota is nearly used up: compact, delete, or raise --quota-backend-bytes",
                metadata: ["in-use": "\(bytes)", "quota": "\(quota)"])
        case .quotaReached(true):
            logger.error(
                """
                the quota is used up: puts are refused until deletions and a compaction have made \
                room, or --quota-backend-bytes is raised
                """)
        case .quotaReached(false): logger.info("there is room below the quota again")
        }
    }

    static func log(_ report: CheckpointReport, _ logger: Logger) {
        switch report {
        case .written(let index, let pageCount):
            logger.debug(
                "wrote a checkpoint", metadata: ["index": "\(index)", "pages": "\(pageCount)"])
        case .failed(let error):
            logger.error("no checkpoint could be written", metadata: ["error": "\(error)"])
        case .mended(let page):
            logger.warning(
                "a page of the database file had changed: it was written anew",
                metadata: ["page": "\(page)"])
        case .looking, .damaged: break
        case .unreadable(let error):
            logger.error(
                "the database file could not be checked", metadata: ["error": "\(error)"])
        }
    }

    static func log(_ opened: OpenedStore, in directory: DataDirectory, _ logger: Logger) {
        if let advice = directory.log.advice { logger.warning("\(advice)") }
        if let torn = opened.tornTail {
            logger.warning(
                "cut an interrupted write off the log",
                metadata: [
                    "file": "\(torn.file)", "offset": "\(torn.offset)", "bytes": "\(torn.bytes)",
                ])
        }
        if let damage = opened.logDamage { log(ReplicaEvent.logDamaged(damage), logger) }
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
    // Connections come and go as members start and stop; what an operator must act on is a warning.
    var level: Logger.Level {
        switch self {
        case .connected(_, .log, _, isDialed: true): .info
        case .connected: .debug
        // Whoever looks for a cluster asks again and again.
        case .lost(_, .bootstrap, _, _): .debug
        case .lost: .info
        case .refused, .handshakeFailed, .acceptFailed, .dialFailed, .certificateReloadFailed,
            .certificates:
            .warning
        }
    }
}
