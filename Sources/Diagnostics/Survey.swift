// Survey.swift: the reports of a cluster, sorted by member.
// Belongs here: grouping reports, finding the leader and the healthy members. Never here: findings, polling.

package import Calls
package import Etcd
internal import Member

/// What is known of a cluster at one moment.
package struct Survey {
    /// The result of querying one client URL.
    package struct Attempt {
        package let url: EndpointURL
        /// The responding member's report, followed by the peer reports it relayed; empty on failure.
        package var reports: [MemberReport] = []
        var failure: ConnectionFailure?
        /// Whether the operator specified the URL, as opposed to it being discovered or guessed.
        package var isGiven = false

        package init(
            url: EndpointURL, reports: [MemberReport] = [], failure: ConnectionFailure? = nil,
            isGiven: Bool = false
        ) {
            self.url = url
            self.reports = reports
            self.failure = failure
            self.isGiven = isGiven
        }
    }

    package struct Member {
        package let row: WireMember
        package let report: MemberReport?
        /// Why none of its client URLs could be used; nil if one could, or none was tried.
        package var clientFailure: ConnectionFailure?
        /// What runs the member, by its own report or by what it last told its peers.
        var supervisor = Supervisor.empty

        package var name: String { row.name.isEmpty ? row.id.idText : row.name }
    }

    /// Sorted by name.
    package private(set) var members: [Member] = []
    /// Reports of another cluster, or of another incarnation of this one.
    package private(set) var foreign: [MemberReport] = []
    /// Failures at URLs that the operator specified and that belong to no member.
    private(set) var strayFailures: [ConnectionFailure] = []
    /// The report with the newest membership; nil if no member responded.
    package private(set) var newest: MemberReport?
    /// Whether a joint change is in progress; `voters` is then the half that is closer to losing its quorum.
    private(set) var isSwappingVotes = false
    /// The members whose restart check did not finish while the survey was made.
    package var unchecked: [String] = []
    /// The certificates of the command that made the survey.
    package var ownCertificates: [CertificateReport] = []
    /// That command's clock, in seconds since 1970.
    package var ownTime: Int64 = 0
    /// The last direct write to a standby's source with its keys, which reports omit; nil if it is not known.
    package var directWrites: DirectWrites?

    /// Builds a survey from the reports that one member collected.
    package init(reports: [MemberReport]) {
        var distinct: [MemberReport] = []
        for report in reports
        where !distinct.contains(where: { $0.id == report.id && $0.isSameCluster(report) }) {
            distinct.append(report)
        }
        func agreeingCount(_ report: MemberReport) -> Int {
            distinct.count { $0.isSameCluster(report) }
        }
        guard let most = distinct.map(agreeingCount).max(),
            let reference = distinct.first(where: { agreeingCount($0) == most })
        else { return }
        let own = distinct.filter { $0.isSameCluster(reference) }
        foreign = distinct.filter { !$0.isSameCluster(reference) }
        newest = own.filter { !$0.members.isEmpty }.max { $0.applied < $1.applied }
        let voting = VotingGroups(reports: own, committed: newest?.applied ?? 0)
        isSwappingVotes = voting?.isJoint ?? false
        members = (newest?.members ?? []).map { listed in
            var row = listed
            if let voting { row.isLearner = !voting.decisive.contains(row.id.idText) }
            let report = own.first { $0.id == row.id }
            let remembered = own.compactMap { $0.link(to: row.id)?.supervisor }.first
            return Member(
                row: row, report: report, supervisor: report?.supervisor ?? remembered ?? .empty)
        }
        members.sort { ($0.name.count, $0.name) < ($1.name.count, $1.name) }
    }

    /// Builds a survey from a client's queries, including the client URLs that failed.
    package init(attempts: [Attempt]) {
        let direct = attempts.compactMap(\.reports.first)
        self.init(reports: direct + attempts.flatMap { $0.reports.dropFirst() })
        func isAt(_ member: Member, _ attempt: Attempt) -> Bool {
            member.row.clientURLs.compactMap(EndpointURL.init(valid:)).contains {
                $0.host == attempt.url.host && $0.port == attempt.url.port
            }
        }
        for (index, member) in members.enumerated()
        where !direct.contains(where: { $0.id == member.row.id && !foreign.contains($0) }) {
            members[index].clientFailure = attempts.first { isAt(member, $0) }.flatMap(failure)
        }
        strayFailures = attempts.filter { attempt in
            attempt.reports.isEmpty && (attempt.isGiven || members.isEmpty)
                && !members.contains { $0.clientFailure != nil && isAt($0, attempt) }
        }.compactMap(\.failure)
    }

    private func failure(of attempt: Attempt) -> ConnectionFailure? {
        guard let other = attempt.reports.first else { return attempt.failure }
        return foreign.contains(other)
            ? ConnectionFailure(
                .rejected, description: "\(attempt.url) serves the data of another cluster")
            : ConnectionFailure(
                .wrongMember,
                description: "\(attempt.url) leads to \(name(of: other.id)) (wrongMember)")
    }

    package var reporting: [(name: String, report: MemberReport)] {
        members.compactMap { member in member.report.map { (member.name, $0) } }
    }

    /// Where the logs of some members are, for use inside a sentence.
    func logs(of selected: [Member], options: String = "-e") -> String {
        selected.map { $0.supervisor.log(of: $0.name, options: options) }.joined(separator: " and ")
    }

    var voters: [Member] { members.filter { !$0.row.isLearner } }

    var quorum: Int { voters.count / 2 + 1 }

    package func name(of id: UInt64) -> String {
        if let member = members.first(where: { $0.row.id == id }) { return member.name }
        let earlier = reporting.flatMap(\.report.leaderChanges).flatMap {
            [(id: $0.former, name: $0.formerName), (id: $0.leader, name: $0.leaderName)]
        }
        guard let name = earlier.first(where: { $0.id == id && !$0.name.isEmpty })?.name else {
            return id.idText
        }
        return "\(name) (\(members.contains { $0.name == name } ? "replaced" : "removed"))"
    }

    /// Inserts the member's name after each member ID in `text`, except between quotes, where the commands are.
    func addingMemberNames(_ text: String) -> String {
        text.split(separator: "\"", omittingEmptySubsequences: false).enumerated().map {
            index, part in
            members.filter { index % 2 == 0 && !$0.row.name.isEmpty }.reduce(String(part)) {
                $0.replacing(" \($1.row.id.idText)", with: " \($1.row.id.idText) (\($1.name))")
            }
        }.joined(separator: "\"")
    }

    /// The leader of the highest term for which any member reports one.
    package var leader: Member? {
        let newestWithLeader = reporting.map(\.report).filter { $0.leader != 0 }.max {
            $0.term < $1.term
        }
        return members.first { member in
            guard member.row.id == newestWithLeader?.leader else { return false }
            return member.report.map { $0.leader == $0.id } ?? isConnected(member)
        }
    }

    /// The state of each reporting member's connection to `member`.
    func links(to member: Member) -> [(from: String, link: LinkReport)] {
        reporting.compactMap { name, report in report.link(to: member.row.id).map { (name, $0) } }
    }

    /// Whether peers are connected to a member that cannot send reports, because it runs etcd or an older release.
    func isConnected(_ member: Member) -> Bool {
        let isUnresponsive =
            member.clientFailure?.fault.ofSilentMember == .timedOut
        return reporting.contains { _, report in
            guard let link = report.link(to: member.row.id) else { return false }
            // etcd's metrics count a frozen peer as active, so ignore them if the peer's client URL timed out.
            return link.isConnected && !link.sendsReports
                && !(isUnresponsive && report.has(.partial))
        }
    }

    /// Log entries that the leader has committed and a member has not applied; nil if that is not known.
    package func lag(of member: Member) -> UInt64? {
        guard let committed = leader?.report?.committed, let applied = member.report?.applied else {
            return nil
        }
        return committed - min(applied, committed)
    }

    /// Whether a member is stalled, or is further behind than in-flight entries explain.
    func isLagging(_ member: Member) -> Bool {
        guard let leader = leader?.report, let report = member.report else { return false }
        return report.state == .lagging || report.has(.stalled) || report.awaitsSnapshot
            || report.applied < leader.earlierCommitted
    }

    /// Whether a member is the leader or follows it.
    package func isFollowing(_ member: Member) -> Bool {
        guard let leader else { return false }
        guard let report = member.report else { return isConnected(member) }
        return report.leader == leader.row.id && !report.has(.hung) && report.state != .noLeader
    }

    /// Whether the leader's entries are not committed; it names its own disk as the cause if that has stalled too.
    var lacksCommits: Bool { [.noCommits, .diskStalled].contains(leader?.report?.state) }

    /// How many more voters may fail; negative if there is no quorum.
    package var tolerance: Int {
        let able = voters.count { isFollowing($0) && $0.report?.awaitsSnapshot != true }
        guard able >= quorum, !lacksCommits else { return -1 }
        // Two followers without a link could not replace their leader.
        var working = voters.filter(isWorking)
        Self.dropUnconnected(from: &working) { one, other in
            one.report?.has(.partial) != false
                || one.report?.link(to: other.row.id)?.isConnected != false
        }
        return max(0, working.count - quorum)
    }

    /// Whether a member follows the leader, is fit to vote, and still responds to it.
    func isWorking(_ member: Member) -> Bool {
        let isCutOff = leader?.report.map {
            $0.link(to: member.row.id)?.isUnresponsive == true && !$0.reaches(member.row.id)
        }
        return (state(of: member)?.isFitToVote ?? isFollowing(member)) && isCutOff != true
    }

    /// The recent leader changes, newest first.
    ///
    /// The outage duration comes from the new leader if possible; only the former leader knows a transfer's reason.
    package var leaderChanges: [LeaderChange] {
        var byTerm: [UInt64: LeaderChange] = [:]
        let seen = reporting.flatMap { _, report in report.leaderChanges.map { (report.id, $0) } }
        for (witness, change) in seen where byTerm[change.term] == nil || witness == change.leader {
            byTerm[change.term] = change
        }
        for (_, change) in seen where !change.reason.isEmpty {
            byTerm[change.term]?.reason = change.reason
        }
        return byTerm.values.sorted { $0.term > $1.term }
    }
}

extension MemberReport {
    /// Whether two members may have data of the same cluster.
    fileprivate func isSameCluster(_ other: MemberReport) -> Bool {
        clusterID == other.clusterID
            && (incarnationDigest == other.incarnationDigest || incarnationDigest == 0
                || other.incarnationDigest == 0)
    }
}
