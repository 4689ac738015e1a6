// Survey+Restart.swift: findings about members that work now, but would not come back from a restart.
// Belongs here: these rules and their messages. Never here: whether one member may be stopped (StopVerdict.swift).

internal import Calls
internal import Etcd
internal import Member

extension Survey {
    var restartFindings: [Finding] {
        reporting.compactMap(blockedRestart) + hiddenConnectionFailures
            + [unverifiedRestarts].compactMap { $0 }
    }

    /// The reasons for which `--can-stop` says "unknown", except a client URL, which has its own finding.
    private var unverifiedRestarts: Finding? {
        let evidence = reporting.flatMap { name, report -> [String] in
            guard let check = report.restart else {
                return report.isEtcd ? [] : ["\(name) runs a release without restart checks."]
            }
            return check.problems.filter { !$0.isCertain }.map { "\(name): \($0.text)" }
        }
        guard !evidence.isEmpty else { return nil }
        return Finding(
            .restartUnchecked, impact: .risk,
            summary: "The next start of a member cannot be verified.",
            evidence: evidence,
            fix:
                "Follow the advice above, or undo the change. If it is intended, restart the member while you "
                + "watch it, and only while the others are healthy.")
    }

    var unfinishedChecks: Finding? {
        guard !unchecked.isEmpty else { return nil }
        return Finding(
            .restartUnchecked, impact: .risk,
            summary: "It is not known whether every member could restart.",
            evidence: unchecked.map { "The restart check of \($0) did not finish in time." },
            fix:
                "Run the command again with a longer --timeout. If that does not help, check the host's disk and DNS."
        )
    }

    private func blockedRestart(of name: String, _ report: MemberReport) -> Finding? {
        let reported = certificateFindings.flatMap(\.evidence)
        let evidence = (report.restart?.problems ?? []).filter(\.isCertain).map(\.text).filter {
            text in
            !reported.contains { $0.hasSuffix(text) }
        }
        guard !evidence.isEmpty else { return nil }
        let lastResort =
            " If the original file is gone, run \"martlet snapshot save before-repair.db\", and see \"Replace a failed "
            + "member\" in Troubleshooting.md."
        return Finding(
            .restartBlocked, impact: .degradation,
            summary: "\(name) is running, but would not come back from a restart.",
            evidence: evidence,
            fix: "Keep \(name) running, repair this on its host, and verify the repair with "
                + "\"martlet status --can-stop \(name.shellWord)\"."
                + (report.restart?.problems.contains(where: \.isFileLost) == true ? lastResort : "")
        )
    }

    /// One finding for each kind of fault, because a firewall or a wrong CA usually affects several links.
    private var hiddenConnectionFailures: [Finding] {
        var groups: [(fault: ConnectionFault, target: Member, evidence: [String])] = []
        for (name, report) in reporting {
            for target in members where target.report != nil && report.reaches(target.row.id) {
                guard let failure = report.restart?.connection(to: target.row.id)?.hiddenFailure
                else { continue }
                let fault = failure.fault
                let line = "\(name) to \(target.name): \(failure)"
                if let index = groups.firstIndex(where: { $0.fault.label == fault.label }) {
                    groups[index].evidence.append(line)
                } else {
                    groups.append((fault, target, [line]))
                }
            }
        }
        return groups.map { fault, target, evidence in
            Finding(
                .newConnections, impact: .degradation,
                summary:
                    "Members are connected, but new connections between them fail: \(fault.label).",
                evidence: evidence,
                fix: "Do not restart these members yet. "
                    + fault.advice(forRunningPeer: target, in: self))
        }
    }
}

extension MemberReport {
    /// Whether this member has an open connection to another that is not known to be dead.
    ///
    /// A dead connection stays open for seconds, until its pings time out.
    func reaches(_ member: UInt64) -> Bool {
        guard let link = link(to: member), link.isConnected else { return false }
        return !link.isUnresponsive || restart?.connection(to: member)?.redialFailure == nil
    }
}
