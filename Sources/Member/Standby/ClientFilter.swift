// ClientFilter.swift: what a member's flags say about the certificates of its source's clients.
// Belongs here: whether that is enough. Never here: reading the flags' files (Configuration+ClientTLS.swift), refusing
// a call (SourceDemands.swift).

package import Etcd

package struct ClientFilter: Sendable {
    /// `--martlet-standby-clients=all`.
    package var acceptsAll = false
    /// `--client-cert-allowed-hostname`.
    package var hasHostnames = false
    /// The key digests of the CAs that have a list in `--client-crl-file`.
    package var listIssuers: [String] = []
    /// Those of the source's CAs by this member's files, which may have more than the leader's.
    package var ownAuthorities: [String] = []

    package init() {}

    /// The key digests of the CAs that the source may accept for clients.
    package func authorities(in record: StandbyRecord) -> [String] {
        record.sourceAuthorities + ownAuthorities
    }

    /// What the flags admit, given that the member trusts one of the source's CAs.
    package func trust(in record: StandbyRecord) -> RelayState.SourceTrust {
        // A list from another CA says nothing about the source's.
        let hasList = listIssuers.contains {
            record.sourceAuthorities.contains($0) || ownAuthorities.contains($0)
        }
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
