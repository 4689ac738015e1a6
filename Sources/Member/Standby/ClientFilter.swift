// ClientFilter.swift: what a member's flags say about the certificates of its source's clients.
// Belongs here: whether that is enough. Never here: reading the flags' files (Configuration+ClientTLS.swift), refusing
// a call (SourceDemands.swift).

package import Etcd

extension StandbyRecord {
    /// The few fields that decide whom the cluster refuses; empty if its data is its own, as after a demotion.
    package var demands: StandbyRecord {
        guard phase.isReadOnly, phase != .demoted else { return .empty }
        return .with {
            $0.sourceNeedsCertificate = sourceNeedsCertificate
            $0.sourceNeedsLogin = sourceNeedsLogin
            $0.sourceClients = sourceClients
            $0.sourceAuthorities = sourceAuthorities
        }
    }
}

package struct ClientFilter: Sendable {
    /// `--martlet-standby-clients=all`.
    package var acceptsAll = false
    /// `--client-cert-allowed-hostname`.
    package var hasHostnames = false
    /// The key digest of the issuer of each list in `--client-crl-file`; nil for a CA that only clients present.
    package var listIssuers: [String?] = []

    package init() {}

    /// What the flags admit, given that the member trusts one of the source's CAs.
    package func trust(in record: StandbyRecord) -> RelayState.SourceTrust {
        // A list from the standby's own CA says nothing about the source's.
        let hasList = listIssuers.contains { $0.map(record.sourceAuthorities.contains) ?? true }
        if hasHostnames || hasList { return .filtered }
        return acceptsAll ? .all : .unstated
    }

    /// Why the member refuses a certificate from one of the source's CAs; nil if it does not.
    package func refusal(by record: StandbyRecord) -> EtcdError? {
        guard record.sourceNeedsCertificate, record.sourceClients != .kept else { return nil }
        guard record.sourceClients == .byFlags else { return .sourceManagesCA }
        return trust(in: record) == .unstated ? .sourceClientsUnknown : nil
    }
}
