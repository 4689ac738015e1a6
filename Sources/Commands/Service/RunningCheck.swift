// RunningCheck.swift: the part of `martlet check` that only the running member can do: its own restart check.
// Belongs here: reaching that member. Never here: what it checks (RestartCheck.swift).

internal import Diagnostics
internal import Etcd
internal import Machine
internal import Offline
internal import Settings

enum RunningCheck {
    private static let pollNanoseconds: UInt64 = 2_000_000_000

    /// The problems that `martlet status` would report for the member; nil if it cannot be asked.
    ///
    /// - Parameter isRunning: whether systemd reports the member as running, perhaps under an earlier name.
    static func problems(_ settings: Configuration, isRunning: Bool) throws(CommandError)
        -> [RestartProblem]?
    {
        // A certificate is for the advertised host, not for the address that is bound.
        let plain = settings.listenClientURLs.first { !$0.scheme.isSecure }
        guard let url = plain ?? settings.advertiseClientURLs.first else { return nil }
        let (certificate, key) =
            settings.requiresClientCertificate ? (settings.certFile, settings.keyFile) : ("", "")
        let words = [
            "--endpoints=\(url)", "--cacert=\(settings.trustedCAFile)", "--cert=\(certificate)",
            "--key=\(key)", "--user=",
        ]
        let endpoints = try EndpointFlags(CommandFlags(words, spec: StatusCommand.command.spec))
        var poll = CheckedPoll(endpoints, until: MonotonicClock.nanoseconds + pollNanoseconds)
        poll.awaitChecks(
            until: MonotonicClock.nanoseconds + 2 * pollNanoseconds,
            pollNanoseconds: pollNanoseconds)
        let attempts = poll.updating(poll.first)
        guard let own = attempts.first?.reports.first, let check = own.restart, poll.isNew(check)
        else { return nil }
        // The advertised URL may lead to another member, through a load balancer.
        let name = Survey(attempts: attempts).reporting.first {
            $0.report.restart?.run == check.run
        }?
        .name
        let isLocal = isRunning && settings.listenClientURLs.contains(url)
        return isLocal || name == settings.name ? check.problems : nil
    }
}
