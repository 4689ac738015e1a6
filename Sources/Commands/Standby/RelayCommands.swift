// RelayCommands.swift: `martlet forward on` and `off`.
// Belongs here: the members' preconditions, and the output. Never here: relaying (Standby/Relay).

internal import Diagnostics
internal import Etcd
internal import Glibc
internal import Host
internal import Machine
internal import Offline

enum RelayCommands {
    /// Enough for a member to pass over one endpoint that does not respond.
    private static let connectMilliseconds: UInt64 = 7000

    static let all = [
        Command(
            words: ["forward", "on"],
            spec: CommandSpec(
                usage: "forward on",
                purpose: "let a standby serve clients, by forwarding their writes",
                summary: """
                    Makes the standby at --endpoints send its clients' writes, lease calls and compactions to its
                    source, so that clients can move to it one at a time. Clients on both sides see one linearizable
                    store. The standby checks their permissions, and writes with its own account. All of its members
                    must be up.
                    """,
                fileCount: 0, flags: [CommandFlag.yes] + EndpointFlags.all),
            run: turnOn),
        Command(
            words: ["forward", "off"],
            spec: CommandSpec(
                usage: "forward off", purpose: "make a standby refuse writes again",
                summary: """
                    Makes the standby at --endpoints read-only again. Point its clients at the source first, because
                    their writes and lease renewals will fail.
                    """,
                fileCount: 0, flags: [CommandFlag.yes] + EndpointFlags.all),
            run: turnOff),
    ]

    private static func turnOn(_ flags: CommandFlags) throws(CommandError) {
        let client = try StandbyClient(flags)
        var record = try client.send().record
        // After a rollback, the cluster would otherwise follow the restored etcd only at its next attempt.
        if record.phase == .demoted {
            record = try client.run(.with { $0.action = .resume }).record
        }
        guard record.phase != .demoted else {
            throw .refused(
                "this cluster is demoted, and cannot follow its source yet: \(RowText.line(record.task.refusal))"
            )
        }
        guard record.phase == .following else { throw record.wrongPhase }
        let survey = try client.settledSurvey()
        try survey.checkSourceClients()
        if try states(in: survey).contains(where: \.verifiesCertificates),
            !record.relays
        {
            try client.confirm(certificateQuestion)
        }
        record = try client.run(.with { $0.action = .startRelay }).record
        guard record.phase == .following else { throw record.wrongPhase }
        guard record.relays else {
            throw .refused("forwarding is still off: \(RowText.line(record.task.refusal))")
        }
        try awaitMembers(client)
        guard record.task.refusal.isEmpty else {
            throw .refused("forwarding is on, but \(RowText.line(record.task.refusal))")
        }
        Console.printLine(
            "The standby forwards writes to \(RowText.line(record.source)). Clients can move to it one at a time."
        )
    }

    static let certificateQuestion =
        "Every certificate that the standby accepts will be able to write to the source. "
        + "Are all of them meant to, without the source's own restrictions on certificates?"

    /// The state of every member's relay; throws unless all are up, and their settings allow relaying.
    ///
    /// - Parameter needsSource: false to pass members that have no source yet.
    static func states(in survey: Survey, needsSource: Bool = true) throws(CommandError)
        -> [RelayState]
    {
        try survey.members.map { (member) throws(CommandError) in
            let name = RowText.line(member.name)
            guard let relay = member.report?.standby?.relay else {
                throw .refused(
                    "\(name) is down or runs an older release: start, upgrade or remove it")
            }
            let isUnset = !needsSource && member.report?.standby?.isConfigured == false
            guard relay.misconfiguration.isEmpty || isUnset else {
                throw .refused("\(name) cannot forward: \(RowText.line(relay.misconfiguration))")
            }
            return relay
        }
    }

    /// Waits until every member has its connection to the source.
    static func awaitMembers(_ client: StandbyClient) throws(CommandError) {
        let deadline = MonotonicClock.now.advanced(milliseconds: connectMilliseconds)
        while let member = try client.survey().members.first(where: {
            $0.report?.standby?.relay?.isReady != true
        }) {
            guard MonotonicClock.now < deadline else {
                let failure = member.report?.standby?.relay?.failure ?? ""
                throw .refused(
                    "forwarding is on, but \(RowText.line(member.name)) cannot forward: "
                        + (failure.isEmpty ? "no response" : RowText.line(failure)))
            }
            usleep(50_000)
        }
    }

    private static func turnOff(_ flags: CommandFlags) throws(CommandError) {
        let record = try StandbyClient(flags).send(.with { $0.action = .stopRelay }).record
        guard record.phase.isReadOnly else { throw record.wrongPhase }
        guard !record.relay.isOn else {
            throw .refused("the standby's leader runs an older release: upgrade it")
        }
        Console.printLine("Forwarding is off, so the standby refuses writes.")
    }
}
