// Survey+Links.swift: findings about running members that are not connected to each other.
// Belongs here: these rules and their messages. Never here: members that are down (Survey+Availability.swift).

internal import Calls
internal import Etcd
internal import Member

extension Survey {
    /// A member that its peers cannot reach, and that runs at a peer URL which the member list lacks.
    func moved(_ member: Member) -> Finding? {
        let links = links(to: member).map(\.link)
        let seen = links.map(\.unlistedURL).filter { !$0.isEmpty }.prefix(1)
        let urls =
            member.report.flatMap { $0.advertisedURLs.isEmpty ? nil : $0.advertisedURLs }
            ?? Array(seen)
        guard !urls.isEmpty, !links.isEmpty, !links.contains(where: \.isConnected),
            !urls.contains(where: members.flatMap(\.row.peerURLs).contains),
            // Otherwise the URL may be just another spelling, and the member is cut off for a different reason.
            !seen.isEmpty || links.allSatisfy({ $0.failure?.fault == .refused })
        else { return nil }
        let listed = member.row.peerURLs.joined(separator: ",")
        let new = urls.joined(separator: ",")
        let command =
            "\"etcdctl member update \(member.row.id.idText) --peer-urls=\(new.shellWord)\""
        return Finding(
            .peerURL, impact: .degradation,
            summary: "\(member.name) runs at a peer URL that the member list lacks.",
            evidence: ["It advertises \(new), but the others connect to \(listed)."],
            fix: (tolerance < 0
                ? "Start it at \(listed) again to restore the quorum. Before you move it, run "
                : "Run ")
                + "\(command). If that process runs on a copy of the data directory, stop it instead."
        )
    }

    /// One finding for each pair of running members that is not connected in both directions.
    var brokenLinks: [Finding] {
        let all = members.filter { moved($0) == nil }
        return all.indices.flatMap { first in
            all.indices[(first + 1)...].compactMap { brokenLink(all[first], all[$0]) }
        }
    }

    /// The connection that one member opens to another.
    private struct Direction {
        let from: String
        let to: Member
        let link: LinkReport
        let isWorking: Bool
        let failure: ConnectionFailure?

        var fault: ConnectionFault { failure?.fault ?? .other }

        /// Nil for a partial report, whose metrics do not say why a link is down, or whether it has been tried.
        init?(from: Member, to: Member) {
            guard let report = from.report, !report.has(.partial), to.report != nil,
                let link = report.link(to: to.row.id)
            else { return nil }
            // A member that waits for its snapshot does not know the members that were added after it.
            if to.report?.awaitsSnapshot == true, link.failure?.fault == .rejected { return nil }
            self.from = from.name
            self.to = to
            self.link = link
            isWorking = report.reaches(to.row.id)
            let trial = report.restart?.connection(to: to.row.id)?.redialFailure
            // Only the trial connection tests large packets.
            let prefersTrial =
                link.isConnected || link.failure == nil || trial?.fault == .stalled
            failure = prefersTrial ? trial : link.failure
        }
    }

    private func brokenLink(_ one: Member, _ other: Member) -> Finding? {
        let directions = [Direction(from: one, to: other), Direction(from: other, to: one)]
            .compactMap { $0 }
        let broken = directions.filter { !$0.isWorking }
        guard let first = broken.first else { return nil }
        var evidence = broken.map {
            "\($0.from): \($0.failure?.description ?? "no connection to \($0.to.name)")"
        }
        if let refused = broken.first(where: \.fault.isListening) {
            let fault = refused.fault
            return Finding(
                .peerRejected, impact: .degradation,
                summary:
                    "\(refused.from) reaches \(refused.to.name), but cannot use the connection: \(fault.label).",
                evidence: evidence, fix: fault.advice(forRunningPeer: refused.to, in: self))
        }
        var summary =
            "Partition: \(one.name) and \(other.name) are running, but cannot reach each other."
        let stalled = directions.first { $0.fault == .stalled }
        if let stalled {
            summary =
                "\(one.name) and \(other.name) can connect, but large packets between them seem to be dropped."
            if stalled.isWorking, let failure = stalled.failure {
                evidence.append("\(stalled.from): \(failure)")
            }
        } else if directions.contains(where: { $0.isWorking && $0.failure == nil }) {
            summary =
                "One-way partition: \(first.from) cannot connect to \(first.to.name), although \(first.to.name) can "
                + "connect to \(first.from)."
        } else if let halfOpen = broken.first(where: \.link.isHalfOpen) {
            summary =
                "One-way partition: packets from \(halfOpen.from) do not reach \(halfOpen.to.name)."
            evidence.append(
                "\(halfOpen.from) receives the connection attempts of \(halfOpen.to.name), but its replies are lost."
            )
        }
        let cause = stalled ?? first
        return Finding(
            .partition, impact: .degradation, summary: summary, evidence: evidence,
            fix: cause.fault.advice(forRunningPeer: cause.to, in: self))
    }
}
