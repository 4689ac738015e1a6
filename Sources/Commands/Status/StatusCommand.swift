// StatusCommand.swift: `martlet status`: whether a cluster is healthy, and if not, why.
// Belongs here: the flags, the deadline, and evidence that needs a login. Never here: polling (ClusterPoll.swift),
// rules (Diagnostics), layout (Diagnosis+Text.swift).

internal import Diagnostics
internal import Etcd
internal import Formatting
internal import Glibc
internal import Host
internal import Machine
internal import Member
internal import Offline
internal import Settings

enum StatusCommand {
    static let command = Command(
        words: ["status"],
        spec: CommandSpec(
            usage: "status", purpose: "show the cluster's health, and how to fix problems",
            summary: """
                Shows the health of a Martlet or etcd cluster: its members, a verdict, the last leader changes, and
                findings with their evidence and fixes. The other members are discovered from any endpoint. The exit
                status is 0 without findings, 1 with warnings, 2 if a finding is critical, and 3 if the state is
                unknown. Flags default to etcdctl's environment variables, or to the member on this machine.
                """,
            fileCount: 0,
            flags: [
                OutputFormat.flag,
                CommandFlag(
                    "timeout", default: "2s",
                    help: "Time within which the command finishes, or each request of --can-stop."),
                CommandFlag(
                    "ignore", default: "", isList: true,
                    help: "Comma-separated findings to leave out, such as no-backups."),
                CommandFlag(
                    "can-stop", default: "",
                    help:
                        "Name or ID of a member. Exits with 0 if the cluster keeps its quorum without "
                        + "it and it can come back, 2 if not, 3 on an error, and 4 or 5 if an older "
                        + "release or a change hides that."
                ),
                CommandFlag(
                    "wait", default: "0s", implied: "5m",
                    help: "With --can-stop, how long to wait for a yes; 5m without a value."),
                CommandFlag(
                    "bundle", default: "",
                    help:
                        "Write a file for a bug report, without keys, values or secrets. Exits with 1 "
                        + "if it is incomplete."
                ),
            ] + EndpointFlags.ofEtcdctl),
        failureStatus: 3, run: run)

    private static func run(_ flags: CommandFlags) throws(CommandError) {
        let format = try OutputFormat(flags)
        let ignored = try MemberSeeds.words(of: flags.text("ignore")).map {
            (word) throws(CommandError) in
            guard let kind = Finding.Kind(rawValue: word) else {
                let all = Finding.Kind.allCases.map(\.rawValue).joined(separator: ", ")
                throw .usage("--ignore: \"\(word)\" is not a finding: expected one of \(all)")
            }
            return kind
        }
        let timeout = try flags.timeoutMilliseconds()
        let endpoints = try EndpointFlags(flags)
        let began = MonotonicClock.nanoseconds
        let share = UInt64(timeout) * 10_000
        if flags.isGiven("can-stop") {
            try flags.refuse(["bundle"], "cannot be used with --can-stop")
            let gate = CanStop(
                word: flags.text("can-stop"), endpoints: endpoints, format: format,
                pollNanoseconds: 100 * share)
            Console.finish(try gate.run(until: flags.deadline(after: "wait")), statusIfLost: 3)
        }
        try flags.refuse(["wait"], "needs --can-stop")
        var poll = CheckedPoll(endpoints, until: began + 70 * share)
        let needsNames = !queries(for: Diagnosis(Survey(attempts: poll.first), ignoring: ignored))
            .isEmpty
        poll.awaitChecks(until: began + (needsNames ? 60 : 85) * share, pollNanoseconds: 70 * share)
        let attempts = poll.updating(poll.first)
        var survey = Survey(attempts: attempts)
        survey.ownCertificates = endpoints.certificates
        survey.ownTime = WallClock.secondsSince1970
        // A short timeout leaves no time for new checks, so the last periodic ones have to do.
        if timeout >= 2000 {
            survey.unchecked = survey.reporting.filter {
                $0.report.restart.map(poll.isNew) == false
            }.map(\.name)
        }
        if !flags.isGiven("bundle"),
            (survey.standby?.report.record.relay.directWrites.revision ?? 0) > 0
        {
            survey.directWrites = directWrites(endpoints, until: began + 88 * share)
        }
        var diagnosis = Diagnosis(survey, ignoring: ignored)
        // A bundle is written before the names of prefixes are added, because they are parts of keys.
        if flags.isGiven("bundle") {
            try flags.refuse(["format"], "cannot be used with --bundle, which always writes JSON")
            let isComplete = try SupportBundle.write(
                flags.text("bundle"), attempts, diagnosis, endpoints)
            Console.finish(isComplete ? 0 : 1, statusIfLost: 3)
        }
        let reached = attempts.filter { attempt in
            attempt.reports.first.map { first in
                diagnosis.survey.reporting.contains { $0.report == first }
            } ?? false
        }
        addNames(to: &diagnosis, from: reached, endpoints, until: began + 88 * share)
        Console.printLine(format.isJSON ? JSON(diagnosis.jsonFields).text : diagnosis.text)
        Console.finish(diagnosis.exitStatus, statusIfLost: 3)
    }

    /// Asks a standby for the keys of the last direct write to its source, which only root may see.
    private static func directWrites(_ endpoints: EndpointFlags, until deadline: UInt64)
        -> DirectWrites?
    {
        Parallel.map([endpoints], until: deadline) { endpoints -> DirectWrites? in
            do throws(CommandError) {
                let response: StandbyResponse = try ClusterClient(endpoints).call(
                    .standby, StandbyRequest.empty)
                return response.record.relay.directWrites
            } catch {
                return nil
            }
        }.first.flatMap { $0 }.flatMap { $0 }
    }

    private static let queriesByKind: [Finding.Kind: String] = [
        .quota: """
        SELECT printf('The prefix %s has %d key%s, whose current values take %.1f MB.', \
        iif(prefix = '', '(none)', prefix), keys, iif(keys = 1, '', 's'), bytes / 1e6) \
        FROM prefixes ORDER BY bytes DESC LIMIT 3
        """,
        .busyClient: """
        SELECT 'It connects from ' || address || iif(user = '', '', ' as ' || user) || '.' FROM clients \
        ORDER BY requests DESC LIMIT 1
        """,
    ]

    /// The queries that add evidence, each with the index of its finding.
    private static func queries(for diagnosis: Diagnosis) -> [(index: Int, sql: String)] {
        let fixed = diagnosis.findings.enumerated().compactMap { index, finding in
            queriesByKind[finding.kind].map { (index: index, sql: $0) }
        }
        return [GrowingPrefix.query(for: diagnosis)].compactMap { $0 } + fixed
    }

    /// Adds the names of prefixes and clients to the findings; reports omit them, and only root may query them.
    private static func addNames(
        to diagnosis: inout Diagnosis, from reached: [Survey.Attempt], _ endpoints: EndpointFlags,
        until deadline: UInt64
    ) {
        let martlets = reached.filter {
            !$0.reports[0].isEtcd && !$0.reports[0].has(.turnsClientsAway)
        }
        guard
            let busiest = martlets.max(by: {
                $0.reports[0].busiestPerSecond < $1.reports[0].busiestPerSecond
            })
        else { return }
        let member = endpoints.only(busiest.url)
        // One at a time, because a member with little memory refuses a second query.
        for query in queries(for: diagnosis) {
            let statements = MonotonicClock.nanoseconds < deadline ? [query.sql] : []
            let results = Parallel.map(statements, until: deadline) { sql -> [String] in
                do throws(CommandError) {
                    return try ClusterClient(member, awaitsRecovery: false).rows(sql, isLocal: true)
                        .compactMap(
                            \.first?.plainText)
                } catch {
                    return ["Details are not available: \(error)"]
                }
            }
            let lines = results.first.flatMap { $0 }
            // Two queries for one finding may fail with the same message.
            let known = diagnosis.findings[query.index].evidence
            diagnosis.findings[query.index].evidence +=
                (lines ?? ["Details need more time: raise --timeout."]).filter {
                    !known.contains($0)
                }
        }
    }
}
