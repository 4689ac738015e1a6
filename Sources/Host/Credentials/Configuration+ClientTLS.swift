// Configuration+ClientTLS.swift: the TLS settings of the client ports.
// Belongs here: building and checking them. Never here: opening the ports (ClientPorts.swift).

internal import Etcd
package import Member
package import Settings
package import Transport

extension Configuration {
    /// Validates the client TLS files, if any port uses TLS.
    package func checkClientTLS() throws(TransportError) {
        let urls = clientListeners.map(\.url) + listenMetricsURLs
        if urls.contains(where: \.scheme.isSecure) { try clientTLS.check() }
    }

    package var clientFilter: ClientFilter {
        var filter = ClientFilter()
        filter.acceptsAll = standby.acceptsAllClients
        filter.hasHostnames = !clientAllowedHostnames.isEmpty
        filter.ownAuthorities = sourceAuthorities(of: standby)
        guard !clientCRLFile.isEmpty else { return filter }
        let known = [trustedCAFile, standby.caFile, standby.certFile].flatMap(readableCertificates)
        filter.listIssuers = RevocationLists.issuers(in: clientCRLFile, among: known).map(
            \.keyDigest)
        return filter
    }

    /// The key digests of the CAs that a source may accept for clients; none if a managed CA's record decides.
    package func sourceAuthorities(of source: StandbySettings) -> [String] {
        source.isOn && caDirectory.isEmpty ? source.clientAuthorities(alsoIn: trustedCAFile) : []
    }

    package var clientTLS: TLSConfiguration {
        var tls = TLSConfiguration(
            certificateFile: certFile, keyFile: keyFile,
            trustedCAFile: trustedCAFile.isEmpty ? nil : trustedCAFile,
            revocationFile: clientCRLFile.isEmpty ? nil : clientCRLFile,
            allowedHostnames: clientAllowedHostnames,
            requireClientCertificate: requiresClientCertificate,
            minimumVersion: tlsMinVersion?.transportVersion ?? .tls12,
            maximumVersion: tlsMaxVersion?.transportVersion,
            cipherSuites: cipherSuites.map(\.openSSLName))
        tls.guestCAFile = CAFolder(of: self)?.guestCAFile
        return tls
    }
}
