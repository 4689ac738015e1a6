// SourceClient+Demands.swift: finds out what a source demands of its clients, so that the standby demands it too.
// Belongs here: what counts as proof. Never here: refusing clients (SourceDemands.swift).
// An outage of the source proves nothing, and leaves the record as it is.

internal import Calls
internal import Diagnostics
internal import Etcd
internal import Member
internal import Settings

extension SourceClient {
    /// Records whether the source requires a client certificate; this comes before a session copies anything.
    func checkCertificateDemand() throws(StandbyFailure) {
        if endpoint.scheme.isSecure { try noteSourceClients() }
        var trial = AnonymousTrial.admitted
        if endpoint.scheme.isSecure, !store.options.settings.certFile.isEmpty {
            // Each refusal adds a warning to the source's log, so a leader asks only once whether the demand holds.
            if store.record.sourceNeedsCertificate, store.hasTriedAnonymously { return }
            let result = store.host.tryWithoutCertificate(at: endpoint)
            while result() == .pending { try store.wait(milliseconds: 5) }
            trial = result()
            store.hasTriedAnonymously = true
            if trial == .unknown, store.record.sourceNeedsCertificate { return }
        }
        #if SIMULATION
            if StandbyBug.failedTrialIgnored.isPlanted, trial == .unknown { return }
        #endif
        guard trial != .unknown else {
            throw .failed("cannot find out whether it requires a client certificate")
        }
        guard store.record.sourceNeedsCertificate != (trial == .refused) else { return }
        try store.apply(.sourceNeedsCertificate(trial == .refused))
    }

    /// Records the source's CAs, and for a new standby whether flags can say which of their certificates count.
    private func noteSourceClients() throws(StandbyFailure) {
        let record = store.record
        var rule = record.sourceClients
        if rule != .kept, record.phase == .copying { rule = try managesCA() ? .refused : .byFlags }
        let authorities = store.host.sourceAuthorities
        guard rule != record.sourceClients || authorities != record.sourceAuthorities else {
            return
        }
        try store.apply(.sourceClients(rule, authorities: authorities))
    }

    private func managesCA() throws(StandbyFailure) -> Bool {
        do throws(StandbyFailure) {
            return (try call(.report) as ClusterReport).managesCA
        } catch .refused(let status) where status.code == .unimplemented {
            return false
        }
    }
}

extension StandbyStore {
    /// Starts a trial if a standby without a certificate has lost its connection.
    func trial(after failure: StandbyFailure, at endpoint: EndpointURL) -> (() -> AnonymousTrial)? {
        guard case .disconnected = failure, endpoint.scheme.isSecure, record.phase.hasSourceData,
            options.settings.certFile.isEmpty, !record.sourceNeedsCertificate
        else { return nil }
        return host.tryWithoutCertificate(at: endpoint)
    }

    /// Records a refusal that only a source with authentication makes, if the standby has none.
    func noteLoginDemand(in failure: StandbyFailure) throws(StandbyFailure) {
        guard case .refused(let refusal) = failure,
            refusal.isAny(
                of: .userNameEmpty, .userNotFound, .permissionDenied, .authenticationFailed),
            record.phase.hasSourceData, !record.sourceNeedsLogin,
            !status.published.authMark.isEnabled
        else { return }
        try apply(.sourceNeedsLogin(true))
    }
}
