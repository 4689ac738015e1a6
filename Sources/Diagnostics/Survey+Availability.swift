// Survey+Availability.swift: findings about the quorum, and members that are down or lag.
// Belongs here: these rules and their messages. Never here: storage, certificates and settings.

internal import Calls
internal import Etcd
internal import Formatting
internal import Member

extension Survey {
    var availabilityFindings: [Finding] {
        guard !members.isEmpty else { return [allUnreachable] }
        // Every link and client URL fails then, and advice about those would only mislead.
        if let renumbered { return [renumbered] }
        var findings = [lostQuorum, differentClusters].compactMap { $0 }
        findings += members.filter { $0.report == nil && !isConnected($0) && moved($0) == nil }.map(
            down)
        let broken = members.compactMap(moved) + brokenLinks
        findings += broken
        findings += members.compactMap { lagging($0, isExplained: !broken.isEmpty) }
        findings += members.compactMap(clientURL)
        return findings
            + strayFailures.map {
                Finding(
                    .clientURL, impact: .risk, summary: "An endpoint cannot be used.",
                    evidence: [$0.description],
                    fix: $0.fault.adviceForClient(in: self))
            }
    }

    private var allUnreachable: Finding {
        let faults = strayFailures.map(\.fault)
        let fault =
            faults.first { $0 == .clock } ?? faults.first(where: \.isListening) ?? faults.first
            ?? .other
        return Finding(
            .unreachable, impact: .critical, summary: "No member could be asked.",
            evidence: strayFailures.prefix(fault == .localFile ? 1 : .max).map(\.description),
            fix: fault.adviceForClient(in: self))
    }

    // MARK: the cluster

    private var lostQuorum: Finding? {
        guard tolerance < 0 else { return nil }
        // A member whose certificate is rejected, or that has moved, still has its data.
        let present = voters.filter {
            $0.report != nil || isConnected($0) || moved($0) != nil
                || outage(of: $0).fault.isCertificate
        }
        let missing = voters.filter { $0.report == nil && !isConnected($0) }.map(\.name)
        var evidence = [
            "\(present.count) of \(Units.count(voters.count, "voter")) can be found, and a quorum is \(quorum)."
        ]
        let rejected = voters.filter {
            $0.report == nil && !isConnected($0) && outage(of: $0).fault == .rejected
        }
        guard foreign.isEmpty, rejected.isEmpty else {
            return Finding(
                .quorumLost, impact: .critical,
                summary: "These members have no quorum, so writes to them fail.",
                evidence: evidence,
                fix:
                    "Others are running in another cluster, which may be the one to keep, so do not run \"martlet "
                    + "recover\" here. Resolve the other findings.")
        }
        guard present.count < quorum else { return quorumWithoutCommits(evidence) }
        let ranked = reporting.sorted {
            ($0.report.lastTerm, $0.report.lastIndex) > ($1.report.lastTerm, $1.report.lastIndex)
        }
        let best = ranked.first?.name ?? "the member with the newest data"
        let directory = ranked.first?.report.dataDirectoryWord ?? "DIR"
        evidence += ranked.enumerated().map { index, member in
            let report = member.report
            return
                "\(member.name) has \(index == 0 ? "the newest data of those that responded: " : "")"
                + "term \(report.lastTerm), index \(report.lastIndex), revision \(report.revision)."
        }
        let unresponsive = voters.count {
            missing.contains($0.name) && outage(of: $0).fault != .refused
        }
        if unresponsive >= quorum {
            evidence.append(
                "The other voters may still have a quorum, if only this side is cut off. Check on their hosts first."
            )
        }
        return Finding(
            .quorumLost, impact: .critical, summary: "The quorum is lost, so writes fail.",
            evidence: evidence,
            fix:
                "Bring back \(missing.joined(separator: " or ")) on its own data. Only if a majority is permanently "
                + "lost, stop \(best) and run \"martlet recover --data-dir=\(directory)\" on it: see \"Quorum loss\" "
                + "in Troubleshooting.md."
        )
    }

    /// The finding for a cluster that cannot commit, although enough voters are running.
    private func quorumWithoutCommits(_ evidence: [String]) -> Finding {
        let enough = "Enough members are running, so do not run \"martlet recover\". "
        guard leader != nil,
            let awaited = voters.first(where: { $0.report?.awaitsSnapshot == true })
        else {
            if lacksCommits {
                return Finding(
                    .quorumLost, impact: .critical,
                    summary: "Too few voters persist writes, so writes fail.",
                    evidence: evidence, fix: enough + "Resolve the other findings.")
            }
            return Finding(
                .quorumLost, impact: .critical, summary: "There is no leader, so writes fail.",
                evidence: evidence,
                fix: enough
                    + "Repair what keeps them from connecting to each other. If there is no other finding, an "
                    + "election may be under way.")
        }
        return Finding(
            .quorumLost, impact: .critical,
            summary: "Writes fail until \(awaited.name) has installed a snapshot.",
            evidence: evidence,
            fix: enough
                + (spaceAdvice(for: awaited)
                    ?? "Wait for the snapshot, or start a voter that is down."))
    }

    private func spaceAdvice(for member: Member) -> String? {
        guard member.report?.has(.lacksSnapshotSpace) == true else { return nil }
        return "Free space on \(member.name), or enlarge its disk. It tries again every 30 s."
    }

    private var differentClusters: Finding? {
        guard let newest, !foreign.isEmpty else { return nil }
        let isSplit = foreign.contains { $0.clusterID == newest.clusterID }
        let evidence = (reporting.map(\.report) + foreign).map { report in
            let name = report.members.first { $0.id == report.id }?.name ?? report.id.idText
            return "\(name) is in cluster \(report.clusterID.idText)"
                + (isSplit ? ", incarnation \(report.incarnationDigest.idText.prefix(8))" : "")
                + ", at revision \(report.revision)."
        }
        return Finding(
            .differentClusters, impact: .critical,
            summary: isSplit
                ? "Split brain: the cluster was bootstrapped twice, and members serve different data."
                : "The endpoints belong to different clusters, so clients may see different data.",
            evidence: evidence,
            fix: isSplit
                ? "Stop all members and copy their data directories: see \"Split brain\" in Troubleshooting.md."
                : "Check --endpoints. If these members should be one cluster, keep the side that was recovered or "
                    + "restored, or else the one with your data, and let the other rejoin: see \"Replace a failed "
                    + "member\" in Troubleshooting.md."
        )
    }

    // MARK: members

    /// Why a member without a report is unavailable, based on the most informative connection error.
    func outage(of member: Member) -> (label: String, fault: ConnectionFault, evidence: [String]) {
        let links = links(to: member)
        let peers = links.filter { !$0.link.isConnected }.compactMap { from, link in
            link.failure.map { (from: from, failure: $0) }
        }
        var evidence = peers.map { "\($0.from): \($0.failure)" }
        evidence += links.filter(\.link.isConnected).map {
            "\($0.from) is connected to it, but gets no response."
        }
        evidence += member.clientFailure.map { ["this command: \($0)"] } ?? []
        let faults = peers.map(\.failure.fault.ofSilentMember)
        let client = member.clientFailure?.fault.ofSilentMember
        // If peers are connected to the member, it is running but unresponsive, whatever its client port does.
        let unresponsive: ConnectionFault? =
            links.contains(where: \.link.isConnected) ? .timedOut : nil
        let fault =
            faults.first(where: \.isListening) ?? unresponsive ?? faults.first ?? client
            ?? .timedOut
        return (
            member.row.clientURLs.isEmpty && !fault.isListening ? "never started" : fault.label,
            fault, evidence
        )
    }

    private func down(_ member: Member) -> Finding {
        let (label, fault, evidence) = outage(of: member)
        guard !member.row.clientURLs.isEmpty || fault.isListening else {
            return Finding(
                .memberDown, impact: .degradation,
                summary:
                    "Member \(member.name) at \(member.row.peerURLs.joined(separator: ", ")) was "
                    + "added, but never started.",
                evidence: evidence,
                fix:
                    "Start it at that URL, or remove it with \"etcdctl member remove \(member.row.id.idText)\"."
            )
        }
        let hasSuccessor = members.contains {
            $0.name == member.name && $0.row.isLearner && $0.report != nil
        }
        let removal =
            "A learner with the same name runs at another peer URL. If it replaces this member, run "
            + "\"etcdctl member remove \(member.row.id.idText)\". Otherwise: "
        return Finding(
            .memberDown, impact: .degradation,
            summary:
                "\(member.name) \(fault.isListening ? "cannot take part" : "is down or unreachable"): \(label).",
            evidence: evidence + voteOutlook(of: member),
            fix: (hasSuccessor && tolerance >= 0 ? removal : "")
                + fault.advice(forPeer: member, in: self))
    }

    /// - Parameter isExplained: whether a broken link is reported, which explains a member without a leader.
    private func lagging(_ member: Member, isExplained: Bool) -> Finding? {
        guard let report = member.report else { return nil }
        guard !report.has(.hung), report.state != .hung else {
            return Finding(
                .hung, impact: .degradation, summary: "A thread of \(member.name) is stuck.",
                evidence: [
                    "It responds to this request, but its replica, a client loop or a disk reader does not."
                ],
                fix:
                    "Check its disk with \"dmesg\". If it does not recover, \(member.supervisor.restart(member.name))."
            )
        }
        guard let leader, isLagging(member) || !isFollowing(member) && !isExplained else {
            return nil
        }
        var evidence = [
            isFollowing(member)
                ? "It has applied index \(report.applied), \(lag(of: member) ?? 0) behind the leader \(leader.name)."
                : "It does not follow the leader \(leader.name)."
        ]
        if report.has(.receivingSnapshot) { evidence.append("It is receiving a snapshot.") }
        if report.has(.lacksSnapshotSpace) {
            evidence.append("Its disk has no space for the snapshot that it needs.")
        }
        return Finding(
            .lagging, impact: .degradation, summary: "\(member.name) is lagging.",
            evidence: evidence,
            fix: spaceAdvice(for: member)
                ?? "Run \"martlet status\" again to see whether the lag shrinks. If not, resolve the other findings, "
                + "or check its disk, its link to the leader (firewalls, MTU), and \(logs(of: [member]))."
        )
    }

    private func clientURL(_ member: Member) -> Finding? {
        guard let failure = member.clientFailure, member.report != nil || isConnected(member) else {
            return nil
        }
        let fault = failure.fault
        return Finding(
            .clientURL, impact: .risk,
            summary: "\(member.name) is running, but its client URL cannot be used from here.",
            evidence: [failure.description],
            fix: fault.isCertificate || [.login, .clock].contains(fault)
                ? fault.adviceForClient(in: self)
                : "Compare its --advertise-client-urls with its --listen-client-urls, and check firewalls. A member "
                    + "that is catching up opens its client port when it is done.")
    }
}
