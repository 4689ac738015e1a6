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

    /// Where the member keeps the cluster's recovery keys and credentials; nil if it keeps none.
    ///
    /// The dot keeps the folder in place when the data directory's contents are moved aside for a restore.
    package var secretsDirectory: String? {
        guard caDirectory.isEmpty else { return caDirectory }
        // Members give them only to a peer whose certificate is for a member's host.
        let recognizesPeers = !peerTLS.trustedCAFile.isEmpty && peerTLS.distinguishesMembers
        return recognizesPeers && !administrators.isEmpty ? "\(dataDirectory)/.secrets" : nil
    }

    /// Refuses settings with which the member would renew unused files, or could not recognize a host by its key.
    mutating func completeManagedCA(_ given: GivenSettings) throws(ConfigurationError) {
        guard administrators.isEmpty || requiresClientCertificate && caDirectory.isEmpty else {
            throw .conflict(
                text:
                    "--martlet-administrator needs --client-cert-auth, and is not for a managed CA")
        }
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
