// StopVerdict.swift: whether the cluster keeps its quorum without a member, and that member can come back.
// Belongs here: the decision and its reasons. Never here: obtaining checks that are new enough (CheckedPoll.swift).
// Invariant: "yes" needs positive evidence for every condition, so a missing report or check never gives it.

internal import Calls
internal import Etcd
internal import Member

package struct StopVerdict {
    package enum Outcome: String {
        case yes, no
        /// The quorum holds, but whether the member comes back cannot be checked.
        case unknown
    }

    /// Why the member must not be stopped.
    package private(set) var obstacles: [String] = []
    /// The members whose release makes no checks.
    package private(set) var olderReleases: [String] = []
    /// Changes whose effect could not be checked.
    package private(set) var doubts: [String] = []
    /// Problems of other members that do not change the outcome.
    package private(set) var notes: [String] = []
    private let survey: Survey

    package var outcome: Outcome { !obstacles.isEmpty ? .no : reasons.isEmpty ? .yes : .unknown }

    package var reasons: [String] { obstacles + doubts + olderReleases }

    /// - Parameters:
    ///   - survey: its restart checks began after the request; those that did not have the number 0.
    ///   - committed: the commit index at the request, which the other voters must have applied.
    package init(stopping member: Survey.Member, in survey: Survey, committed: UInt64) {
        self.survey = survey
        obstacles = survey.divergence?.evidence ?? []
        if survey.isSwappingVotes { obstacles.append("A spare is replacing a voter.") }
        let others = survey.members.filter { $0.row.id != member.row.id }
        checkQuorum(of: others.filter { !$0.row.isLearner }, committed: committed)
        guard member.report != nil || survey.isConnected(member) else {
            obstacles.append("\(member.name) does not respond: \(survey.outage(of: member).label).")
            return
        }
        checkHost(of: member)
        for other in others where other.report?.restart?.isClean == false {
            notes.append("\(other.name) may not come back if it restarts too.")
        }
        // Any running voter may become the leader, which needs connections in both directions.
        for peer in others
        where !peer.row.isLearner && (peer.report != nil || survey.isConnected(peer)) {
            checkConnection(from: member, to: peer, \.failure)
            checkConnection(from: peer, to: member, \.redialFailure)
        }
    }

    private mutating func checkQuorum(of voters: [Survey.Member], committed: UInt64) {
        var reasons: [String] = []
        var working = voters.filter { voter in
            guard let reason = unfitness(of: voter, committed: committed) else { return true }
            reasons.append("\(voter.name) \(reason).")
            return false
        }
        for (dropped, other) in Survey.dropUnconnected(from: &working, by: Self.areConnected) {
            reasons.append("\(dropped.name) has no working connection with \(other.name).")
        }
        guard working.count < survey.quorum else {
            notes += reasons
            return
        }
        obstacles.append(
            "Without it, \(working.count) of \(survey.voters.count) voters would work; a quorum is \(survey.quorum)."
        )
        obstacles += reasons
    }

    /// Why a voter cannot be counted on to commit writes; nil if it can.
    private func unfitness(of voter: Survey.Member, committed: UInt64) -> String? {
        guard let report = voter.report else { return "does not respond" }
        if let state = survey.state(of: voter), !state.isFitToVote { return state.text }
        if report.applied < committed || report.has(.receivingSnapshot) {
            return ServiceState.lagging.text
        }
        if report.has(.refusesBatch) { return "lacks memory" }
        let wal = report.restart?.problems.first {
            $0.cause == RestartProblem.Cause.wal.rawValue
        }
        return wal.map { "cannot be relied on: \($0.text)" }
    }

    private static func areConnected(_ one: Survey.Member, _ other: Survey.Member) -> Bool {
        one.row.id == other.row.id
            || [(one, other), (other, one)].allSatisfy { from, to in
                guard let report = from.report, let link = report.link(to: to.row.id) else {
                    return false
                }
                return link.isWorking && !link.lacksForwarding
            }
    }

    private mutating func checkHost(of member: Survey.Member) {
        for problem in check(of: member)?.problems ?? [] {
            let text = "\(member.name): \(problem.text)"
            if problem.isCertain { obstacles.append(text) } else { doubts.append(text) }
        }
        if member.report?.has(.diskFull) == true {
            obstacles.append("\(member.name) has a full disk.")
        }
        if member.report?.has(.corrupt) == true {
            obstacles.append("\(member.name) has a corrupt database.")
        }
        // Peers may refuse it for a reason that a trial connection does not show, such as data of another incarnation.
        if survey.leader != nil, member.report?.leader == 0 {
            obstacles.append("\(member.name) follows no leader.")
        }
        // A socket file, or a URL that all members share, is not meant to lead to this member from here.
        let isAddressable = member.row.clientURLs.contains { url in
            !url.hasPrefix("unix") && !survey.members.allSatisfy { $0.row.clientURLs.contains(url) }
        }
        guard isAddressable, let failure = member.clientFailure else { return }
        doubts.append("Clients may be unable to reconnect to \(member.name): \(failure)")
    }

    private mutating func checkConnection(
        from: Survey.Member, to: Survey.Member,
        _ failure: KeyPath<ConnectionCheck, ConnectionFailure?>
    ) {
        guard let check = check(of: from) else { return }
        let trial = check.connection(to: to.row.id)
        let reason =
            trial == nil
            ? "it does not know that member yet" : trial?[keyPath: failure]?.description
        if let reason {
            obstacles.append("\(from.name) could not reconnect to \(to.name): \(reason)")
        }
    }

    /// Returns a member's check, or records once why there is none.
    private mutating func check(of member: Survey.Member) -> RestartReport? {
        guard let check = member.report?.restart else {
            let text = "\(member.name) runs a release without restart checks."
            if !olderReleases.contains(text) { olderReleases.append(text) }
            return nil
        }
        guard check.number == 0 else { return check }
        let text = "The restart check of \(member.name) did not finish in time."
        if !obstacles.contains(text) { obstacles.append(text) }
        return nil
    }
}
