// EventSources.swift: which changes of a member count as events, and their texts.
// Belongs here: that choice. Never here: storing them (EventJournal.swift).

internal import Diagnostics
internal import Etcd
internal import Formatting
internal import Member
internal import Raft
internal import Storage

extension EventJournal {
    /// Records what the replica has done without an operator.
    func note(_ event: ReplicaEvent) {
        switch event {
        case .repaired: add(.maintenance, "repaired its database from another member")
        case .movingVote(_, let reason): add(.membership, "moves a vote: \(reason)")
        case .transferringLeadership(_, let reason):
            add(.leader, "transfers the leadership: \(reason)")
        case .logWentBackwards:
            add(.maintenance, "found that a member has lost acknowledged entries")
        case .cleanedUp: add(.maintenance, "finished the cleanup of overwritten values")
        default: break
        }
    }

    /// Records how a standby has changed; only the leader does, because others may apply that much later.
    ///
    /// - Parameter former: nil at the member's start, when only a copy is news.
    func note(_ stage: StandbyStage, after former: StandbyStage?) {
        guard former != nil || stage.phase == .copying else { return }
        for text in stage.events(since: former ?? StandbyStage(.empty)) {
            add(.standby, of: "", text)
        }
    }

    /// Records a leader change; only the new leader does, because it knows the outage best.
    func note(_ change: LeaderChange) {
        let outage = Units.duration(seconds: Double(change.outageMilliseconds) / 1000)
        let cause = change.causeText(
            former: change.formerName.isEmpty ? "the leader" : change.formerName)
        add(.leader, "became the leader after \(outage): \(cause)")
    }
}

extension MemberReport {
    /// How late a member notices that a peer's beacons have stopped.
    private static let contactMilliseconds: Int64 = 1250

    /// The events that last while this report of the member itself applies, for `EventJournal.start`.
    ///
    /// - Parameter contacts: whether each peer that sends beacons was heard recently.
    func conditions(of name: String, contacts: [UInt64: Bool]) -> [MemberEvent] {
        var events = alarms.map { MemberEvent(.alarm, of: "", text: "the \($0) alarm is active") }
        // A member that starts needs some seconds to find its peers and its leader.
        let isSettled = uptimeSeconds >= 3
        if let state, state != .healthy, isSettled {
            events.append(MemberEvent(state.rawValue, of: name, text: state.text))
        }
        for link in links where isSettled && !(contacts[link.member] ?? link.isConnected) {
            guard let peer = members.first(where: { $0.id == link.member }), !peer.name.isEmpty,
                !peer.clientURLs.isEmpty
            else { continue }
            events.append(
                MemberEvent(
                    .unreachable, of: peer.name, text: "is unreachable",
                    start: Self.contactMilliseconds))
        }
        let named: [(Bool, MemberEvent.Kind, String, String)] = [
            (has(.receivingSnapshot), .snapshot, name, "copies the database from another member"),
            (has(.archiveLags) && leader == id, .backup, "", "the archive lags"),
            (config?.successor ?? 0 != 0, .backup, "", "a restored cluster has replaced this one"),
            (has(.backupFailing), .backup, name, "fails to write backups"),
            (has(.uploadFailing), .backup, name, "fails to upload backups"),
            (config?.failure.isEmpty == false, .backup, name, "cannot write backups as configured"),
        ]
        return events + named.filter(\.0).map { MemberEvent($0.1, of: $0.2, text: $0.3) }
    }
}
