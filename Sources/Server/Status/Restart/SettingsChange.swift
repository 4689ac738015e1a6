// SettingsChange.swift: whether a member could start with its next settings, and still be reached.
// Belongs here: comparing the next settings with the running ones. Never here: the store (DirectoryCheck.swift).
// Peers can test only the running listener, so a change to what it accepts is judged here, or reported as unverified.

internal import Diagnostics
internal import Etcd
internal import Host
internal import Member
internal import Settings
internal import Transport

struct SettingsChange {
    let running: Configuration
    let next: Configuration
    /// The URLs at which peers reach this member; empty if it has no peers.
    let listedURLs: [EndpointURL]
    let memberNames: [String]
    let bytesInUse: Int64

    var problems: [RestartProblem] {
        var texts = ListenerCheck(running: running, next: next).errors + StartCheck(next).logErrors
        if next.forceNewCluster {
            texts.append("--force-new-cluster is set, and can split the cluster: remove it")
        }
        if next.name != running.name, memberNames.contains(next.name) {
            texts.append("--name is now \(next.name), which another member has")
        }
        if let quota = next.quotaBackendBytes,
            quota < min(bytesInUse, running.quotaBackendBytes ?? .max)
        {
            texts.append(
                "--quota-backend-bytes is now below the size of the data, so it would refuse writes"
            )
        }
        let listeners = [
            listenerProblem("--listen-peer-urls", \.listenPeerURLs, reachedAt: listedURLs),
            listenerProblem(
                "--listen-client-urls", \.listenClientURLs, reachedAt: next.advertiseClientURLs),
        ]
        return texts.map { RestartProblem(.configuration, text: $0) }
            + (listeners + [clientURLProblem, peerTLSProblem, clientTLSProblem]).compactMap { $0 }
    }

    private func listenerProblem(
        _ flag: String, _ urls: KeyPath<Configuration, [EndpointURL]>,
        reachedAt targets: [EndpointURL]
    ) -> RestartProblem? {
        func isServed(_ url: EndpointURL, by settings: Configuration) -> Bool {
            Self.serve(settings[keyPath: urls], url)
        }
        guard !running[keyPath: urls].allSatisfy({ isServed($0, by: next) }),
            let lost = targets.first(where: { !isServed($0, by: next) })
        else { return nil }
        // A URL that the running listeners do not serve either leads through a proxy or NAT.
        return RestartProblem(
            isServed(lost, by: running) ? .configuration : .unverified,
            text: "\(flag) has changed, and does not include \(lost)")
    }

    private var clientURLProblem: RestartProblem? {
        // A removed URL counts too, since clients may still use it.
        let changed = Set(next.advertiseClientURLs).symmetricDifference(running.advertiseClientURLs)
        let unserved = changed.filter { !Self.serve(next.listenClientURLs, $0) }.map(\.description)
            .min()
        return unserved.map {
            RestartProblem(
                .unverified,
                text: "--advertise-client-urls has changed, and nothing would listen on \($0)")
        }
    }

    private static func serve(_ listeners: [EndpointURL], _ url: EndpointURL) -> Bool {
        listeners.contains { listener in
            listener.scheme == url.scheme && listener.port == url.port
                && (listener.isWildcard || listener.host == url.host
                    || !url.scheme.isUnix
                        && SystemResolver().hostLookup()(url.host) == listener.host)
        }
    }

    private var peerTLSProblem: RestartProblem? {
        guard next.peerTLS != running.peerTLS, listedURLs.contains(where: \.scheme.isSecure) else {
            return nil
        }
        // If both directions use one certificate and verify it, the outgoing trials also show that incoming ones work.
        var renamed = running.peerTLS
        renamed.certFile = next.peerTLS.certFile
        renamed.keyFile = next.peerTLS.keyFile
        renamed.trustedCAFile = next.peerTLS.trustedCAFile
        renamed.crlFile = next.peerTLS.crlFile
        guard renamed == next.peerTLS, renamed.clientCertFile.isEmpty,
            running.peerTLS.requiresCertificate
        else {
            return RestartProblem(
                .unverified,
                text: "the peer TLS settings have changed, and may reject the other members")
        }
        return serverCertificateProblem(next.peerTLS.certFile, for: listedURLs)
    }

    /// Clients cannot be asked, but they are unaffected as long as the same CAs issue and verify the certificates.
    private var clientTLSProblem: RestartProblem? {
        guard next.listenClientURLs.contains(where: \.scheme.isSecure) else { return nil }
        let trusted = readableCertificates(in: running.trustedCAFile)
        let nextTrusted = readableCertificates(in: next.trustedCAFile).map(\.keyDigest)
        let chain = readableCertificates(in: next.certFile)
        guard
            next.certFile == running.certFile
                || chain.contains(where: { trusted.contains(where: $0.isSigned) }),
            trusted.map(\.keyDigest).allSatisfy(nextTrusted.contains),
            next.requiresClientCertificate == running.requiresClientCertificate,
            next.clientAllowedHostnames == running.clientAllowedHostnames,
            next.clientCRLFile == running.clientCRLFile, next.hasSameProtocols(as: running)
        else {
            return RestartProblem(
                .unverified, text: "the client TLS settings have changed, and may lock out clients")
        }
        let isNew = next.certFile != running.certFile
        return serverCertificateProblem(next.certFile, for: isNew ? next.advertiseClientURLs : [])
    }

    private func serverCertificateProblem(_ file: String, for urls: [EndpointURL])
        -> RestartProblem?
    {
        guard let certificate = readableCertificates(in: file).first else { return nil }
        let mismatch = CertificateReport(certificate, use: "new", file: file, urls: urls)
            .hostMismatchText
        let text =
            certificate.isForServers ? mismatch : "\(file) lacks the extended key usage serverAuth"
        return text.map { RestartProblem(.certificate, text: $0) }
    }
}

extension Configuration {
    func hasSameProtocols(as other: Configuration) -> Bool {
        tlsMinVersion == other.tlsMinVersion && tlsMaxVersion == other.tlsMaxVersion
            && cipherSuites == other.cipherSuites
    }
}
