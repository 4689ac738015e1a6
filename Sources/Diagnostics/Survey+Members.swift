// Survey+Members.swift: findings about members that are up, but duplicated, unstable or without a vote.
// Belongs here: these rules and their messages. Never here: members that are down (Survey+Availability.swift).

internal import Etcd
internal import Formatting

extension Survey {
    /// This many disconnects in five minutes count as flapping; one or two rolling restarts cause fewer.
    private static let disconnectsMax: Int64 = 4

    var memberFindings: [Finding] {
        members.compactMap(clone) + members.compactMap(flapping) + sharedClientURLs
            + [idleLearners].compactMap { $0 }
    }

    private func clone(_ member: Member) -> Finding? {
        let evidence = links(to: member).filter { !$0.link.cloneURL.isEmpty }.map {
            "\($0.from) refused a second process with that ID, whose peer URL is \($0.link.cloneURL)."
        }
        guard !evidence.isEmpty else { return nil }
        return Finding(
            .clone, impact: .risk,
            summary: "Two processes claimed to be \(member.name) in the last minute.",
            evidence: evidence,
            fix:
                "One runs on a copy of the data directory, or on a cloned machine. The other members log its source "
                + "address with \"is connected already\". Stop it there, and disable its service."
        )
    }

    private func flapping(_ member: Member) -> Finding? {
        guard let report = member.report, !report.has(.partial) else { return nil }
        let broken = links(to: member).filter { $0.link.disconnects >= Self.disconnectsMax }
        guard !broken.isEmpty else { return nil }
        let uptime = Units.duration(seconds: Double(max(2, report.uptimeSeconds)))
        // A restart resets the member's own disconnect counts, whereas a bad network raises them too.
        let hasRestarted =
            report.uptimeSeconds < 300
            && report.links.allSatisfy { $0.disconnects < Self.disconnectsMax }
        return Finding(
            .flapping, impact: .risk,
            summary: hasRestarted
                ? "\(member.name) keeps restarting."
                : "The connections of \(member.name) keep breaking.",
            evidence: broken.map {
                "\($0.from) lost its connection to it \($0.link.disconnects) times in the last five minutes."
            } + ["It has been running for \(uptime)."],
            fix:
                "Read \(logs(of: [member])), and look for the OOM killer in \"dmesg\" and "
                + "for packet loss.")
    }

    private var sharedClientURLs: [Finding] {
        members.indices.flatMap { index in
            members[(index + 1)...].compactMap { other in
                let member = members[index]
                // A URL that all members share is legitimate: a load balancer, or localhost.
                guard member.name != other.name,
                    let url = member.row.clientURLs.first(where: other.row.clientURLs.contains),
                    !members.allSatisfy({ $0.row.clientURLs.contains(url) })
                else { return nil }
                return Finding(
                    .clientURL, impact: .degradation,
                    summary: "\(member.name) and \(other.name) advertise the same client URL.",
                    evidence: [url],
                    fix: "Correct --advertise-client-urls on one of them, and restart it.")
            }
        }
    }

    /// Learners whose votes would let the cluster tolerate more failures.
    private var idleLearners: Finding? {
        // A promotion raises the quorum, which must not come to depend on the newcomer.
        guard voters.allSatisfy(isWorking) else { return nil }
        let ready = spares
        guard (voters.count + ready.count - 1) / 2 > (voters.count - 1) / 2 else { return nil }
        return Finding(
            .learner, impact: .risk,
            summary: "The cluster would tolerate more failures if its learners voted.",
            evidence: ready.map { "\($0.name) has caught up, but is a learner." },
            fix: (isManaged
                ? "The cluster promotes them within seconds. If it does not, run " : "Run ")
                + ready.map { "\"etcdctl member promote \($0.row.id.idText)\"" }.joined(
                    separator: " and ") + ".")
    }
}
