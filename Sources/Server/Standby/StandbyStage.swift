// StandbyStage.swift: the part of a standby's record whose changes are events.
// Belongs here: that part, and the events' texts. Never here: storing them (EventJournal.swift).

internal import Etcd

struct StandbyStage: Equatable {
    let phase: StandbyRecord.Phase
    private let relays: Bool
    private let promotedRevision: Int64
    private let rollbackNumber: UInt64
    /// Nil while the rollback lasts.
    private let rollbackEnd: String?

    init(_ record: StandbyRecord) {
        let rollback = record.rollback
        phase = record.phase
        relays = record.relays
        promotedRevision = record.promotedRevision
        rollbackNumber = rollback.number
        rollbackEnd =
            rollback.isActive
            ? nil
            : rollback.switchedRevision > 0
                ? "the cluster rolled back to etcd at revision \(rollback.switchedRevision)"
                : "the rollback was given up: \(rollback.reason)"
    }

    /// What has happened since an earlier stage, in order.
    func events(since former: StandbyStage) -> [String] {
        var texts: [String] = []
        let isNewRollback = rollbackNumber != former.rollbackNumber
        if isNewRollback { texts.append("a rollback to etcd began") }
        if let rollbackEnd, isNewRollback || former.rollbackEnd == nil { texts.append(rollbackEnd) }
        if phase != former.phase { texts.append(phaseText(after: former.phase)) }
        if relays != former.relays, phase == .following {
            texts.append(
                relays ? "the standby forwards writes" : "the standby stopped forwarding writes")
        }
        return texts
    }

    private func phaseText(after former: StandbyRecord.Phase) -> String {
        switch phase {
        case .copying: "the standby began to copy its source"
        case .following where former == .copying:
            "the standby has copied its source, and follows it"
        case .following: "the standby follows its source"
        case .stopped: "the standby stopped following its source"
        case .promoted: "the cluster was promoted at revision \(promotedRevision)"
        case .demoted: "the cluster was demoted"
        default: "the demotion was canceled"
        }
    }
}
