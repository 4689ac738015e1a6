// Configuration+ManagedCA.swift: the settings that a managed CA depends on, and those that a joiner inherits.
// Belongs here: those lists, and their check. Never here: the files' contents (CAFolder.swift).

internal import Etcd

extension Configuration {
    /// The flags that a host takes over from the member that admits it.
    package static let inheritedFlags = [
        "auto-compaction-mode", "auto-compaction-retention", "quota-backend-bytes",
        "max-request-bytes", "max-txn-ops", "heartbeat-interval", "election-timeout", "enable-v2",
        "martlet-failover-timeout", "martlet-cleanup-interval", "martlet-voter-replacement-timeout",
        "martlet-anonymous-status",
    ]

    /// The flags that name the files in the folder of a managed CA.
    package static let managedFiles = [
        ("cert-file", "member.pem"), ("key-file", "member.key"),
        ("trusted-ca-file", "ca.pem"), ("peer-cert-file", "member.pem"),
        ("peer-key-file", "member.key"), ("peer-trusted-ca-file", "ca.pem"),
    ]

    /// Refuses settings with which the member would renew unused files, or could not recognize a host by its key.
    mutating func completeManagedCA(_ given: GivenSettings) throws(ConfigurationError) {
        guard !caDirectory.isEmpty else { return }
        for (flag, file) in Self.managedFiles where given.text(flag) != "\(caDirectory)/\(file)" {
            throw .conflict(
                text: "--martlet-ca-dir needs --\(flag) to name \(file) in that directory")
        }
        guard clientCertAuth, peerTLS.distinguishesMembers, !martletMembers.isEmpty,
            listenPeerURLs.allSatisfy(\.scheme.isSecure)
        else {
            throw .conflict(
                text: """
                    --martlet-ca-dir needs --client-cert-auth, --martlet-members and https peer URLs, and no flag \
                    that turns off the check of a peer's host
                    """)
        }
        givenFlags = given.names
        inheritedSettings = Self.inheritedFlags.compactMap { name in
            given.setting(name).map { "\(name)=\($0.text)" }
        }
    }
}
