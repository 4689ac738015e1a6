// MemberReport+Names.swift: a report as somebody may see it who has no right to the names of keys and users.
// Belongs here: every field that can have such a name. Never here: who has that right (RequestRouter.swift).

internal import Etcd

extension MemberReport {
    /// Replaces the prefixes of quota rules, which are parts of keys.
    ///
    /// - Parameter alias: the same text for a prefix on all members, from which it cannot be guessed.
    package mutating func hideKeys(_ alias: (String) -> String) {
        guard var quotas, !(quotas.limits + quotas.refusals).isEmpty else { return }
        hidesNames = true
        quotas.limits = quotas.limits.map { $0.hiding(alias) }
        quotas.refusals = quotas.refusals.map { $0.hiding(alias) }
        self.quotas = quotas
    }

    /// Leaves only the times of the events that name users, roles and applications.
    package mutating func hideAccessEvents() {
        for (index, event) in (events?.events ?? []).enumerated()
        where event.kind == MemberEvent.Kind.access.rawValue {
            events?.events[index].text = "access has changed; only root sees how"
            hidesNames = true
        }
    }
}

extension QuotaReport.Limit {
    package func hiding(_ alias: (String) -> String) -> Self {
        var limit = self
        limit.prefix = alias(prefix)
        limit.rule = alias(rule)
        return limit
    }
}
