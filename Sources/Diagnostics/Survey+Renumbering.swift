// Survey+Renumbering.swift: the finding for a cluster whose members have all moved to other addresses.
// Belongs here: that rule and its messages. Never here: one member that has moved (Survey+Links.swift).
// Members never follow each other to unlisted addresses without a quorum, because a clone of the cluster looks the
// same. The remedy makes a new cluster, which can reach no member of the original.

internal import Etcd
internal import Member

extension Survey {
    /// Nil unless there is no quorum, and every voter that has responded is cut off at an unlisted peer URL.
    var renumbered: Finding? {
        let found = voters.compactMap { member in member.report.map { (member: member, report: $0) }
        }
        let isEveryoneMoved = found.allSatisfy { member, report in
            !report.advertisedURLs.isEmpty && !report.links.contains(where: \.isConnected)
                && !report.advertisedURLs.contains(where: member.row.peerURLs.contains)
        }
        let newest = found.max {
            ($0.report.lastTerm, $0.report.lastIndex) < ($1.report.lastTerm, $1.report.lastIndex)
        }
        guard voters.count > 1, tolerance < 0, foreign.isEmpty, isEveryoneMoved,
            let (best, report) = newest
        else { return nil }
        let evidence = found.map { member, report in
            "\(member.name) advertises \(report.advertisedURLs.joined(separator: ",")), but the others connect to "
                + "\(member.row.peerURLs.joined(separator: ",")); its log ends at term \(report.lastTerm), index "
                + "\(report.lastIndex)."
        }
        let runbook = "see \"All members have new addresses\" in Troubleshooting.md."
        let urls = report.advertisedURLs.joined(separator: ",").shellWord
        // The newest log of any quorum has every committed entry, so the revision needs no bump.
        let remedy =
            found.count >= quorum
            ? "stop all members, and run \"martlet recover --data-dir=\(report.dataDirectoryWord) "
                + "--initial-advertise-peer-urls=\(urls) --bump-revision=0\" on \(best.name), which has every "
                + "acknowledged write. Then let the others rejoin: \(runbook)"
            : "run \"martlet status --endpoints=URLS\" with the new client URLs of all members: \(runbook)"
        return Finding(
            .quorumLost, impact: .critical,
            summary:
                "There is no quorum, and \(found.count == 1 ? "\(best.name) has" : "the members have") moved to peer "
                + "URLs that the member list lacks.", evidence: evidence,
            fix: "If the old addresses still exist, start the members there. Otherwise \(remedy)")
    }
}
