// Survey+Votes.swift: findings about where the votes are.
// Belongs here: failure domains, and members that must not vote. Never here: moving votes (Member/Spares).

internal import Etcd
internal import Member

extension Survey {
    var voteFindings: [Finding] { [crowdedDomain, unwantedVotes].compactMap { $0 } }

    /// Whether the leader assigns the votes, as far as the members that responded allow it.
    var movesVotes: Bool { reporting.allSatisfy { $0.report.has(.movesVotes) } }

    private var crowdedDomain: Finding? {
        let domains = Set(reporting.map(\.report.failureDomain)).filter { !$0.isEmpty }.sorted()
        guard domains.count > 1, voters.count > 1 else { return nil }
        for domain in domains {
            let inside = voters.filter { $0.report?.failureDomain == domain }.map(\.name)
            guard voters.count - inside.count < quorum else { continue }
            return Finding(
                .failureDomain, impact: .risk,
                summary: "The cluster would not survive the loss of the failure domain \(domain).",
                evidence: [
                    "It has \(inside.count) of \(voters.count) voters: \(inside.joined(separator: ", "))."
                ], fix: domainAdvice)
        }
        return nil
    }

    private var domainAdvice: String {
        if let absent = members.first(where: { !isWorking($0) }) {
            return "First bring back \(absent.name)."
        }
        if let (name, report) = reporting.first(where: \.report.failureDomain.isEmpty) {
            return report.state == nil
                ? "Upgrade \(name)." : "Set --martlet-failure-domain on \(name) too."
        }
        let advice =
            "Add or remove members until no domain has half of the voters, which takes three domains."
        let hasChoice = movesVotes && (!spares.isEmpty || voters.count.isMultiple(of: 2))
        return (hasChoice ? "If the votes do not move within a minute: " : "") + advice
    }

    /// Requires a report: a learner on an older release sends none, and may be connected without having any data.
    var spares: [Member] {
        members.filter { $0.row.isLearner && isWorking($0) && $0.report?.has(.neverVotes) == false }
    }

    /// What will become of the vote of a member that is down.
    func voteOutlook(of member: Member) -> [String] {
        guard !member.row.isLearner, tolerance >= 0 else { return [] }
        guard movesVotes else {
            guard !spares.isEmpty, !voters.count.isMultiple(of: 2) else { return [] }
            return ["No learner is promoted automatically until it is back, or has been removed."]
        }
        if !spares.isEmpty {
            let names = spares.map(\.name).joined(separator: " or ")
            return [
                "The spare \(names) takes its vote after --martlet-voter-replacement-timeout, unless that is 0."
            ]
        }
        return members.filter { $0.row.isLearner && $0.report?.has(.neverVotes) == true }.map {
            "\($0.name) cannot take its vote, because it has --martlet-never-vote."
        }
    }

    private var unwantedVotes: Finding? {
        let unwanted = voters.filter { $0.report?.has(.neverVotes) == true }
        guard !unwanted.isEmpty else { return nil }
        return Finding(
            .neverVote, impact: .risk, summary: "A member that must never vote still does.",
            evidence: unwanted.map { "\($0.name) has --martlet-never-vote." },
            fix: movesVotes
                ? "It keeps its vote until a healthy spare can take it. Add a member, or remove the flag."
                : "Upgrade all members, and give them automatic membership.")
    }
}
