// Survey+SourceClients.swift: findings about a standby that serves fewer or more clients than its source.
// Belongs here: these rules and their messages. Never here: refusing a client (SourceDemands.swift).

internal import Etcd

extension Survey {
    /// Whether the standby refuses clients that it would serve after a promotion.
    package var isStandbyClosed: Bool {
        [closedPorts, sourceClients].contains { $0?.kind == .standbyClosed }
    }

    var closedPorts: Finding? {
        guard let record = standby?.report.record, record.phase.hasSourceData else { return nil }
        if record.sourceNeedsLogin {
            return Finding(
                .standbyClosed, impact: .critical,
                summary:
                    "The standby refuses its clients, because its source has enabled authentication.",
                evidence: ["Without a login there, it cannot copy the source's users."],
                fix:
                    "Give it a user of the source with the role root: see \"Change the source or its login\" in "
                    + "Standby.md.")
        }
        let open = reporting.filter { $0.report.standby?.relay?.verifiesCertificates == false }
        guard record.sourceNeedsCertificate, !open.isEmpty else { return nil }
        return Finding(
            .standbyClosed, impact: .degradation,
            summary:
                "The standby serves keys only to clients with a certificate, as its source does.",
            evidence: open.map { "\($0.name) does not ask its clients for one." },
            fix:
                "To read from it, restart each member named above with https client URLs, --cert-file, --key-file and "
                + "--trusted-ca-file. The backups in --martlet-backup-dir do not need that.")
    }

    /// About members without a managed CA that trust one of their source's CAs.
    package var sourceClients: Finding? {
        guard let record = standby?.report.record, record.sourceNeedsCertificate else { return nil }
        func names(_ trusts: RelayState.SourceTrust...) -> [String] {
            reporting.filter { trusts.contains($0.report.standby?.relay?.sourceTrust ?? .none) }
                .map(\.name)
        }
        let isRefused = record.sourceClients == .refused
        let unstated = isRefused ? names(.unstated, .all, .filtered) : names(.unstated)
        let filter =
            "Restart each member named above with the source's --client-crl-file and --client-cert-allowed-hostname"
        guard !unstated.isEmpty else {
            guard let strict = names(.filtered).first, !names(.all).isEmpty else { return nil }
            return Finding(
                .etcdCA, impact: .risk,
                summary: "Some members of the standby accept certificates that \(strict) refuses.",
                evidence: names(.all).map {
                    "\($0) accepts every certificate from the source's CA."
                },
                fix: "\(filter).")
        }
        let evidence = unstated.map {
            "The --trusted-ca-file of \($0) has a CA from --martlet-standby-cacert or --martlet-standby-cert."
        }
        let choice =
            "\(filter), or with --martlet-standby-clients=all if the source has neither. A list from a CA that is in "
            + "none of the member's files needs that flag beside it."
        let replacement =
            "give the standby a CA of its own, and its clients certificates from that."
        guard record.sourceClients != .kept else {
            return Finding(
                .etcdCA, impact: .risk,
                summary:
                    "The standby accepts every certificate from its source's CA, even one that the source refuses.",
                evidence: evidence, fix: "\(choice) If the source has a managed CA, \(replacement)")
        }
        return Finding(
            .standbyClosed, impact: .degradation,
            summary:
                "The standby serves no keys to its source's clients, because it cannot tell which are revoked.",
            evidence: evidence,
            fix: isRefused ? "The source has a managed CA, so \(replacement)" : choice)
    }
}
