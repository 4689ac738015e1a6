// MembershipLog.swift: the log lines about cluster membership.
// Belongs here: comparing two member lists, the messages and their levels. Never here: acting on a change
// (ServerNode.swift).

internal import Diagnostics
internal import Etcd
internal import Logging
internal import Member
internal import Raft
internal import Settings
internal import Storage
internal import Synchronization

/// Logs the member list once after each start of the node, and from then on what changes; thread-safe.
final class MembershipLog: Sendable {
    struct Change: Equatable {
        let member: MemberID
        let message: String
        /// False for a change of URLs, which every first start makes.
        var isEvent = true
    }

    private let names: MemberNames
    private let logger: Logger
    private let events: EventJournal?
    /// Whether the process keeps running after this member is removed, as it does with automatic membership.
    private let rejoins: Bool
    private let latest = Mutex<[MemberRow]>([])

    init(
        configuration: Configuration, stored: StoredIdentity, names: MemberNames,
        logger: Logger, events: EventJournal? = nil
    ) {
        self.events = events
        self.names = names
        self.logger = logger
        rejoins = !configuration.martletMembers.isEmpty
        // Peers connect before the database lists them.
        names.record(stored.initialMembers + stored.peers)
    }

    /// Logs how `rows` differs from the member list of the previous call.
    func log(_ rows: [MemberRow], isLeader: Bool) {
        guard !rows.isEmpty else { return }
        names.record(rows)
        let previous: [MemberRow] = latest.withLock { $0 }
        latest.withLock { $0 = rows }
        let ids: String = rows.map { $0.id.idText }.joined(separator: ",")
        guard !previous.isEmpty else {
            logger.info("\(MembershipLog.summary(of: rows))", metadata: ["members": "\(ids)"])
            return
        }
        for change in MembershipLog.changes(from: previous, to: rows) {
            // Other members may apply the change much later.
            if isLeader, change.isEvent { events?.add(.membership, of: "", change.message) }
            logger.info(
                "\(change.message)",
                metadata: ["member": "\(change.member.idText)", "members": "\(ids)"])
        }
    }

    /// Logs that this member was removed; at level `fatal` only if the process is about to exit.
    func logRemoval() {
        if rejoins {
            logger.info("this member was removed from the cluster; the process keeps running")
        } else {
            logger.critical(ServerNode.removedText)
        }
    }

    static func summary(of rows: [MemberRow]) -> String {
        let labels = rows.map { (row: MemberRow) -> String in
            row.isLearner ? "\(label(of: row)) (learner)" : label(of: row)
        }
        return "cluster members: \(labels.joined(separator: ", "))"
    }

    /// The differences between two member lists, removals first; the order of rows is ignored.
    static func changes(from old: [MemberRow], to new: [MemberRow]) -> [Change] {
        var result: [Change] = []
        let remaining = Set(new.map { $0.id })
        for row in old where !remaining.contains(row.id) {
            result.append(Change(member: row.member, message: "removed \(label(of: row))"))
        }
        for row in new { result += changes(of: row, before: old.first { $0.id == row.id }) }
        return result
    }

    private static func changes(of row: MemberRow, before: MemberRow?) -> [Change] {
        let name = label(of: row)
        var result: [Change] = []
        func add(_ message: String, isEvent: Bool = true) {
            result.append(Change(member: row.member, message: message, isEvent: isEvent))
        }
        guard let before else {
            add("added \(name) as a \(row.isLearner ? "learner" : "voter")")
            return result
        }
        if before.name != row.name { add("\(label(of: before)) is now named \(name)") }
        if before.peerURLs != row.peerURLs {
            add("set the peer URLs of \(name) to \(list(row.peerURLs))", isEvent: false)
        }
        if before.clientURLs != row.clientURLs {
            add("set the client URLs of \(name) to \(list(row.clientURLs))", isEvent: false)
        }
        if before.isLearner, !row.isLearner { add("promoted \(name) to voter") }
        if !before.isLearner, row.isLearner { add("demoted \(name) to learner") }
        return result
    }

    /// The member's name, or its ID if it has never started and so has no name.
    private static func label(of row: MemberRow) -> String {
        row.name.isEmpty ? "member \(row.id.idText)" : row.name
    }

    private static func list(_ urls: [String]) -> String {
        urls.isEmpty ? "none" : urls.joined(separator: ",")
    }
}
