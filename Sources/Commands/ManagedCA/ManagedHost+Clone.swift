// ManagedHost+Clone.swift: tells a member's host from one that was cloned from it.
// Belongs here: that check. Never here: clones that connect to the members (CloneCheck.swift).

internal import Diagnostics
internal import Etcd
internal import Host
internal import Machine
internal import Offline
internal import Settings
internal import Transport

extension ManagedHost {
    /// Refuses a host that has the files of a member whose address is another host's.
    func checkIsNoClone() throws(CommandError) {
        let (member, configuration) = try member()
        guard let listening = configuration.listenClientURLs.first,
            let advertised = configuration.advertiseClientURLs.first, !listening.isLoopback
        else { return }
        let endpoints = EndpointFlags(local: member).acceptingAnyHost
        func instance(at url: EndpointURL) -> UInt64? {
            let deadline = MonotonicClock.nanoseconds + 3_000_000_000
            let attempt = ClusterPoll(endpoints).run(only: [url], until: deadline).first
            return attempt?.reports.first?.ca?.instance
        }
        if ["0.0.0.0", "::"].contains(listening.host) {
            // A name or a NAT hides where the address leads, so the process that responds there has to tell.
            guard let original = instance(at: advertised) else { return }
            let own = EndpointURL(scheme: .https, host: "127.0.0.1", port: listening.port)
            if instance(at: own) == original { return }
        } else if HostAddresses.isOwn(listening.host) {
            return
        }
        throw .refused(
            "this host has the files of the member \(configuration.name), but not its address \(advertised.host). "
                + "If it is a clone, stop its member, move \(settingsFile), \(folder.path) and its data directory "
                + "away, and run this command again")
    }
}
