// RestartCheck.swift: one test of what a running member would meet at its next start.
// Belongs here: combining the checks of settings, certificates, files and connections. Never here: scheduling
// (RestartChecker.swift). A check changes no file, and leaves the member's own connections alone.

internal import Calls
internal import Diagnostics
internal import Etcd
internal import Glibc
internal import Host
internal import Machine
internal import Member
internal import Raft
internal import Settings
internal import Storage
internal import Transport

struct RestartCheck: Sendable {
    let running: Configuration
    /// Nil if the settings cannot change, as in a test.
    let source: (any SettingsSource)?
    let tls: PeerTLS?
    let store: DirectoryCheck

    /// A certificate that expires sooner may do so while the member is down.
    private static let validitySecondsMin: Int64 = 300
    /// Bounds the report, because a CA file may be the system's whole bundle.
    private static let authoritiesMax = 32

    /// - Parameter peers: returns the current members and links.
    func run(peers: () -> MemberObserver.PeerView) -> RestartReport {
        let view = peers()
        let settings = source?.next()
        let next = settings?.configuration.map(completed) ?? running
        let own = view.members.first { $0.id == store.identity.member.rawValue }
        let listed = (own?.peerURLs ?? []).compactMap(EndpointURL.init(valid:))
        let change = SettingsChange(
            running: running, next: next, listedURLs: view.members.count > 1 ? listed : [],
            memberNames: view.members.map(\.name), bytesInUse: store.status.bytesInUse)
        var report = RestartReport.empty
        report.problems = (settings?.problems ?? []) + certificateProblems(next) + change.problems
        report.problems += store.problems(next) + credentialProblems(next, settings?.environment)
        addAuthorities(of: [running, next], to: &report)
        report.connections = connections(view, next)
        let after = peers()
        for index in report.connections.indices {
            let member = report.connections[index].member
            report.connections[index].wasConnected = [view, after].allSatisfy {
                $0.link(to: member)?.isConnected == true
            }
        }
        return report
    }

    /// Adds what a start derives from the given settings: the default data directory and self-signed certificates.
    private func completed(_ given: Configuration) -> Configuration {
        var next = given
        if given.dataDirectory == source?.started.dataDirectory {
            next.dataDirectory = running.dataDirectory
        }
        if given.peerTLS == source?.started.peerTLS { next.peerTLS = running.peerTLS }
        if given.autoTLS, given.certFile.isEmpty, running.isSelfSigned {
            next.certFile = running.certFile
            next.keyFile = running.keyFile
            next.isSelfSigned = true
        }
        return next
    }

    private func certificateProblems(_ next: Configuration) -> [RestartProblem] {
        let generated = [
            (next.autoTLS && (next.isSelfSigned || next.certFile.isEmpty), next.certFile),
            (
                next.peerTLS.autoTLS
                    && (!next.peerTLS.verifiesServers || next.peerTLS.certFile.isEmpty),
                next.peerTLS.certFile
            ),
        ]
        guard !generated.contains(where: { $0.0 && FileIdentity(path: $0.1) == nil }) else {
            return [
                RestartProblem(
                    .unverified, text: "the next start generates a self-signed certificate")
            ]
        }
        var withoutTokens = next
        withoutTokens.authToken = .simple
        var texts = [withoutTokens.credentialFilesError()].compactMap { $0 }.map {
            redacted($0, next)
        }
        if !texts.isEmpty {
            let present = Set(next.tlsFiles).sorted().filter { FileIdentity(path: $0) != nil }
            texts += present.compactMap { DirectoryCheck.accessError($0, R_OK) }
        }
        let now = WallClock.secondsSince1970
        var files: Set<String> = []
        for certificate in next.certificateReports() {
            // One URL that works is enough for clients, and the trial connections judge the peer certificate.
            if certificate.use == "server",
                certificate.mismatchedURLs.count == next.advertiseClientURLs.count
            {
                texts += [certificate.hostMismatchText].compactMap { $0 }
            }
            let isValid =
                certificate.isValid(at: now)
                && certificate.isValid(at: now + Self.validitySecondsMin)
            if !isValid, files.insert(certificate.file).inserted,
                let text = certificate.expiryText(now: now)
            {
                texts.append(text)
            }
        }
        return texts.map { RestartProblem(.certificate, text: $0) }
    }

    private func credentialProblems(_ next: Configuration, _ environment: [String: String]?)
        -> [RestartProblem]
    {
        // The error is left out, because it quotes the setting, which is secret.
        if case .jwt(let setting) = next.authToken,
            case .failure = Result(catching: { try setting.keys() })
        {
            return [
                RestartProblem(
                    .configuration,
                    text: "--auth-token: its keys cannot be loaded; see \"martlet check\""
                )
            ]
        }
        do throws(ConfigurationError) {
            try StartCheck(next).loadSecrets(environment: environment)
            return []
        } catch .file(let path, let problem) where path == next.joinTokenFile {
            return [RestartProblem(.configuration, text: "--martlet-join-token-file: \(problem)")]
        } catch {
            return [RestartProblem(.configuration, text: redacted("\(error)", next))]
        }
    }

    /// Hides newly configured names of secret files that do not exist, since each may be the secret itself.
    private func redacted(_ text: String, _ next: Configuration) -> String {
        let added = Set(next.tlsFiles + [next.joinTokenFile]).subtracting(
            running.tlsFiles + [running.joinTokenFile, ""])
        return added.filter { FileIdentity(path: $0) == nil }.reduce(text) {
            $0.replacing($1, with: Flag.redacted)
        }
    }

    /// Adds what `martlet cert rotate-ca` needs to know: which CAs are trusted, and which issued the certificates.
    private func addAuthorities(of configurations: [Configuration], to report: inout RestartReport)
    {
        func certificates(_ files: (Configuration) -> [String]) -> [[Certificate]] {
            Set(configurations.flatMap(files)).subtracting([""]).sorted().map {
                Array(readableCertificates(in: $0).prefix(Self.authoritiesMax))
            }
        }
        let trusted = certificates { [$0.trustedCAFile, $0.peerTLS.trustedCAFile] }
        report.caFiles = trusted.map { $0.map(\.keyDigest).joined(separator: ",") }
        report.issuers = certificates {
            [$0.certFile, $0.peerTLS.certFile, $0.peerTLS.clientCertFile]
        }.map { chain in
            trusted.joined().first { chain.first?.isSigned(by: $0) == true }?.keyDigest ?? ""
        }
    }

    private func connections(_ view: MemberObserver.PeerView, _ next: Configuration)
        -> [ConnectionCheck]
    {
        let nextTLS: PeerTLS?
        do throws(TransportError) {
            nextTLS = try next.loadedPeerTLS { _ in }
        } catch {
            // `certificateProblems` reports the error. The loaded certificates can still test the network.
            nextTLS = tls
        }
        let trials = view.members.filter { $0.id != store.identity.member.rawValue }.map { peer in
            TrialConnection(
                to: peer, clusterID: store.identity.clusterID, name: running.name,
                roundTripMicroseconds: view.link(to: peer.id)?.roundTripMicroseconds ?? 0)
        }
        let hasSameTLS =
            next.peerTLS == running.peerTLS && next.hasSameProtocols(as: running)
        let uncached = PeerResolver(authority: { ServiceEndpoints.current?.addresses(of: $0) })
        return Parallel.map(trials, until: MonotonicClock.nanoseconds + 60_000_000_000) {
            [tls] trial in
            var check = ConnectionCheck.with { $0.member = trial.peer.id }
            check.failure = trial.failure(with: nextTLS, uncached)
            // A second attempt after a timeout would delay the result beyond the deadline of `martlet status`.
            let needsSecond =
                check.failure.map { !$0.fault.isTimeout } ?? !hasSameTLS
            check.redialFailure =
                needsSecond
                ? trial.failure(with: tls, ServiceEndpoints.peerResolver) : check.failure
            return check
        }.compactMap { $0 }
    }
}
