// PeerTLSSettings+Loaded.swift: converts the peer TLS settings to Transport's configuration.
// Belongs here: the mapping. Never here: what the settings mean (Settings, Transport/Peer).

package import Settings
package import Transport

extension Configuration {
    /// Loads the peer certificates; nil if peer TLS is not configured.
    ///
    /// Peers use TLS 1.3 unless `--tls-max-version` forbids it.
    package func loadedPeerTLS(
        report: @escaping @Sendable (PeerEvent) -> Void
    ) throws(TransportError) -> PeerTLS? {
        guard peerTLS.isComplete else { return nil }
        let maximum = tlsMaxVersion?.transportVersion
        var settings = PeerTLSConfiguration(
            certificateFile: peerTLS.certFile, keyFile: peerTLS.keyFile,
            clientCertificateFile: peerTLS.outgoingCertFile,
            clientKeyFile: peerTLS.outgoingKeyFile,
            trustedCAFile: peerTLS.trustedCAFile.isEmpty ? nil : peerTLS.trustedCAFile,
            revocationFile: peerTLS.crlFile.isEmpty ? nil : peerTLS.crlFile,
            verifiesServers: peerTLS.verifiesServers,
            requireClientCertificate: peerTLS.requiresCertificate,
            allowedCommonNames: peerTLS.allowedCommonNames,
            allowedHostnames: peerTLS.allowedHostnames,
            skipClientSANVerification: peerTLS.skipsClientSANVerification,
            isShared: peerTLS.isShared,
            minimumVersion: maximum == .tls12 ? .tls12 : .tls13, maximumVersion: maximum,
            cipherSuites: cipherSuites.map(\.openSSLName))
        settings.acceptsJoins = !caDirectory.isEmpty
        settings.sourceAddress = peerSourceAddress
        return try PeerTLS(settings, report: report)
    }
}

extension TLSVersionSetting {
    var transportVersion: TLSVersion {
        switch self {
        case .tls12: .tls12
        case .tls13: .tls13
        }
    }
}
