// ConfigRecord+Rules.swift: how requests and restores change the record of the cluster settings.
// Belongs here: proposals, and what a copy of a cluster inherits. Never here: tables (Executor+Config.swift), what a
// member checks before it accepts a proposal (ConfigKeeper+Proposals.swift).

package import Etcd

extension ConfigRecord {
    private static let ancestorsMax = 16

    /// Applies a request; returns why it is refused, in which case the record is unchanged.
    package mutating func apply(_ request: ConfigRequest, members: [UInt64]) -> String? {
        let change = request.change
        if request.action == .inherit { self = inheriting(request.copy) }
        guard request.action != .read, change.id != lastChange else { return nil }
        switch request.action {
        case .propose: return propose(change, isVerified: request.isVerified)
        case .cancel: if proposal.id == change.id { proposal = .empty }
        case .respond where proposal.id == change.id:
            let responders = change.responses.map(\.member)
            proposal.responses.removeAll { responders.contains($0.member) }
            proposal.responses += change.responses
            if proposal.isAutomatic, awaited(among: members).isEmpty { commit(proposal) }
        case .commit:
            guard proposal.id == change.id else { return Self.overtaken }
            guard awaited(among: members).isEmpty else {
                return "not all members have accepted the change: try again"
            }
            commit(proposal)
        default: break
        }
        return nil
    }

    package static let auditLogUnsupported =
        "audit-log needs release 0.13.0 on all members: start or upgrade the others"
    package static let overtaken = "another change of the settings came in between: try again"

    /// The members that have not accepted the proposal.
    package func awaited(among members: [UInt64]) -> [UInt64] {
        #if SIMULATION
            if ConfigBug.majorityAccepts.isPlanted, proposal.responses.count > members.count / 2 {
                return []
            }
        #endif
        return members.filter { member in
            !proposal.responses.contains { $0.member == member && $0.refusal.isEmpty }
        }
    }

    private mutating func propose(_ change: ConfigChange, isVerified: Bool) -> String? {
        guard change.id != proposal.id else { return nil }
        var isCurrent = change.generation == generation
        #if SIMULATION
            if ConfigBug.staleChangeWins.isPlanted { isCurrent = true }
        #endif
        guard isCurrent, !change.isAutomatic || proposal.id == 0 || proposal.isAutomatic else {
            return Self.overtaken
        }
        let movesBackups =
            change.backup.values != backup.values || change.backup.credentials != backup.credentials
        guard isVerified || !movesBackups && !change.resumes else {
            return
                "without certificates or users, anybody could redirect the backups, so their settings come only "
                + "from flags: see Settings.md"
        }
        guard isVerified || change.values[.auditLog] == values[.auditLog] else {
            return
                "without certificates or users, anybody could turn the audit log off, so it comes only from "
                + "--martlet-audit-log: see Settings.md"
        }
        if needsAllMembers(change) { proposal = change } else { commit(change) }
        return nil
    }

    /// A change that only limits or stops something must also work while a member is down.
    private func needsAllMembers(_ change: ConfigChange) -> Bool {
        let old = backup
        let new = change.backup
        let isNewPlace =
            new.values[.bucket] != old.values[.bucket] || new.credentials != old.credentials
        return new.key != old.key || change.resumes || isNewPlace && new.values[.bucket] != nil
            || change.source?.isOn == true
            || new.values[.continuous]?.number == 1 && old.values[.continuous]?.number != 1
    }

    private mutating func commit(_ change: ConfigChange) {
        if change.resumes { replaces = ancestors }
        if change.resumes || change.backup.values != backup.values { dropInherited() }
        values = change.values
        backup = change.backup
        source = change.source ?? source
        lastChange = change.id
        proposal = .empty
        generation += 1
    }

    /// The inherited key stays, because only an explicit change may end encryption.
    mutating func dropInherited() {
        inherited.values = []
        inherited.credentials = ""
    }

    /// The record of a restored cluster, with the settings of a copy as its paused ones if those are newer.
    package func inheriting(_ copy: SettingsCopy) -> ConfigRecord {
        let source = copy.timeline.idText
        // A cluster without ancestors was bootstrapped empty, perhaps by accident, and so replaces no other.
        let isRelated = copy.timeline != 0 && !ancestors.isEmpty
        let isNewer =
            if !isRelated {
                inherited.values.isEmpty && copy.timeline != timeline
            } else if ancestors.contains(source) {
                ancestors.last == source && copy.generation > generation
            } else {
                copy.timeline != timeline
            }
        guard isNewer, backup.values.isEmpty, !copy.values.isEmpty else { return self }
        var record = self
        record.inherited.values = copy.values
        record.inherited.credentials = copy.credentials
        // The cluster that the copy is of is replaced too, once the backups are resumed.
        if isRelated, !ancestors.contains(source) {
            record.ancestors = ancestors.suffix(Self.ancestorsMax - 1)
            record.ancestors.insert(source, at: record.ancestors.count - 1)
        }
        // A command that has read the older settings must start over.
        record.generation = max(generation, copy.generation) + 1
        record.proposal = .empty
        return record
    }

    /// The record of the same cluster under a new timeline, as after a standby has copied its source again.
    func continued(by successor: UInt64) -> ConfigRecord {
        var record = self
        record.timeline = successor
        record.ancestors = (ancestors + [timeline.idText]).suffix(Self.ancestorsMax)
        return record
    }

    /// The record as a cluster with another history must see it: it must not write to the original's places.
    package func inheritedBy(_ successor: UInt64) -> ConfigRecord {
        var record = successor == timeline || timeline == 0 ? self : continued(by: successor)
        record.timeline = successor
        record.proposal = .empty
        record.source.pause()
        #if SIMULATION
            if ConfigBug.copyKeepsBackups.isPlanted { return record }
        #endif
        if !backup.values.isEmpty {
            record.inherited.values = backup.values
            record.inherited.credentials = backup.credentials
        }
        if !backup.key.isEmpty { record.inherited.key = backup.hasKey ? backup.key : "" }
        #if SIMULATION
            if ConfigBug.restoreEndsEncryption.isPlanted { record.inherited.key = "" }
        #endif
        record.backup = .empty
        record.replaces = []
        return record
    }
}
