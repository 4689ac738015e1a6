// ConfigKeeper+Source.swift: makes a member follow the cluster setting that names its source.
// Belongs here: which credentials apply. Never here: using the source (Server/Standby), their files
// (SourceCredentials.swift).

internal import Etcd
internal import Host
internal import Logging
internal import Member
internal import Offline
internal import Settings

extension ConfigKeeper {
    static let missingSourceCredentials = "it lacks the source's stored credentials"

    /// Completes the source in `effective`, and passes it to the standby's threads.
    func followSource(of state: ClusterRecords.State?, in effective: inout Configuration) {
        // A database that cannot be read for a moment must not end forwarding, or let the flags decide.
        guard let state else { return effective.standby = source.settings }
        var failure: String?
        do throws(CommandError) {
            if state.config.source.isOn == true { try checkIsNoClone(state) }
            try addCredentials(of: state.config.source, to: &effective.standby)
            if state.config.timeline != 0 { try ca?.folder.store(initialSource: nil) }
        } catch {
            failure = "\(error)"
            effective.standby.endpoints = []
        }
        let next = FollowedSource(
            settings: effective.standby,
            misconfiguration: failure ?? effective.relayMisconfiguration)
        if next != source {
            if let failure {
                logger.error("cannot use the source", metadata: ["error": "\(failure)"])
            }
            source = next
            standby.follow(next)
        }
        login.check(effective.standby, in: state)
    }

    /// Whether this member refuses, for its source's sake, a client that its own flags admit.
    func refusesClients(in state: ClusterRecords.State) -> Bool {
        let demands = state.demands
        if demands.sourceNeedsLogin, !state.hasUsers { return true }
        if demands.sourceNeedsCertificate, flags.anonymousURL != nil { return true }
        return observer.clientFilter.refusal(by: demands) != nil
            && observer.trust(in: demands) != .none
    }

    private func addCredentials(of config: SourceConfig, to settings: inout StandbySettings)
        throws(CommandError)
    {
        guard config.credentials.isEmpty else {
            guard let secrets, let stored = try secrets.folder.sourceCredentials(config.credentials)
            else {
                // No backup has them, so a restored cluster may have lost them.
                if config.isOn == true { throw .refused(Self.missingSourceCredentials) }
                return
            }
            return try stored.apply(to: &settings, in: secrets.folder)
        }
        var unused = StandbySettings()
        if let secrets { try SourceCredentials.empty.apply(to: &unused, in: secrets.folder) }
        // A cluster with its own certificates shares their CA with the etcd that it has replaced.
        guard ca == nil, !flags.standby.isOn, flags.requiresClientCertificate else { return }
        settings.caFile = flags.trustedCAFile
        settings.certFile = flags.certFile
        settings.keyFile = flags.keyFile
    }
}
