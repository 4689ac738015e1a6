// Survey+CA.swift: findings about a managed CA.
// Belongs here: these rules and their messages. Never here: expiry (Survey+Certificates.swift).

internal import Etcd
internal import Formatting
internal import Member

extension MemberReport {
    /// Nil also if the member's release knows of no list of keys.
    fileprivate var listingCA: CAReport? {
        ClusterVersion(release: release) >= .listsKeys ? ca : nil
    }
}

extension Survey {
    var caFindings: [Finding] {
        guard
            let newest = reporting.compactMap(\.report.ca).max(by: {
                ($0.generation, $1.awaited.count) < ($1.generation, $0.awaited.count)
            }
            )
        else { return [] }
        return reporting.compactMap(caMember)
            + [exposure(newest), rotation(newest), keyList, withdrawals, guests].compactMap { $0 }
    }

    private func caMember(_ name: String, _ report: MemberReport) -> Finding? {
        guard let ca = report.ca else {
            return Finding(
                .caMember, impact: .risk,
                summary: "\(name) does not renew its certificate, unlike other members.",
                evidence: ["It lacks --martlet-ca-dir, or runs a release before 0.11.0."],
                fix: "On \(name), run \"martlet ca adopt\".")
        }
        guard ca.managesKeys || !reporting.contains(where: { $0.report.ca?.refusesKeys == true })
        else {
            return Finding(
                .caMember, impact: .risk, summary: "\(name) accepts keys that were locked out.",
                evidence: ["It runs a release before 0.12.0."], fix: "Upgrade \(name).")
        }
        guard !ca.failure.isEmpty else { return nil }
        return Finding(
            .caMember, impact: .risk, summary: "\(name) cannot maintain its certificates.",
            evidence: [ca.failure],
            fix: "Remove the cause; the member tries again every few seconds.")
    }

    /// The newest report of a member that knows of the list of keys.
    private var listing: CAReport? {
        reporting.compactMap(\.report.listingCA).max {
            ($0.generation, $0.listing.rawValue) < ($1.generation, $1.listing.rawValue)
        }
    }

    private func exposure(_ ca: CAReport) -> Finding? {
        guard let first = ca.exposedTo.first else { return nil }
        let absent = listing?.absentHosts ?? []
        func ability(_ name: String) -> String {
            absent.contains(name)
                ? "is still an administrator"
                : listing?.listing == .confirmed
                    ? "can impersonate a server" : "can forge certificates"
        }
        let lockOut =
            absent.first.map { "lock it out with \"martlet ca withdraw \($0.shellWord)\". Then " }
            ?? ""
        return Finding(
            .caExposed, impact: .risk,
            summary: "A host that is not a member has had the key of the cluster's CA.",
            evidence: ca.exposedTo.map {
                "Whoever has the disk that \($0) had \(ability($0)), and has any keys of the backups and their bucket."
            },
            fix: "Unless that host is about to join, \(lockOut)"
                + (ca.phase == .steady ? "run" : "finish the current rotation, and then run")
                + " \"martlet ca rotate\" on a member. If you have wiped or destroyed its disk and all copies, "
                + "\"martlet ca wiped \(first.shellWord)\" is enough.")
    }

    private var keyList: Finding? {
        // A cluster without a generation has yet to adopt its CA.
        guard let ca = listing, ca.listing != .confirmed, ca.generation > 0 else { return nil }
        guard ca.listing == .unconfirmed else {
            let older = members.filter { $0.report?.listingCA == nil }.map(\.name)
            return Finding(
                .caKeys, impact: .risk,
                summary: "Applications and removed hosts can still administer the cluster.",
                evidence: older.map { "\($0) is down, or runs a release before 0.13.0." },
                fix:
                    "Start and upgrade all members, and repair any that cannot maintain its certificates. The rest is "
                    + "automatic.")
        }
        let counts = reporting.filter { $0.report.ca?.unknownKeyCount ?? 0 > 0 }.map {
            name, report in
            "\(name) has admitted \(Units.count(Int(report.ca?.unknownKeyCount ?? 0), "unknown key"))."
        }
        return Finding(
            .caKeys, impact: .risk,
            summary:
                "The cluster admits any key that its CA has signed, even one from a former host.",
            evidence: [
                "After an upgrade, an adoption or a restore, its list of keys may be incomplete."
            ]
                + counts,
            fix:
                "Once all applications have connected, run \"martlet ca confirm\" on a member. It names the unknown "
                + "keys first.")
    }

    private var withdrawals: Finding? {
        guard let keys = listing?.unboundedKeys, let first = keys.first else { return nil }
        return Finding(
            .caWithdrawn, impact: .risk,
            summary:
                "Keys that an earlier release has withdrawn work until their certificates expire.",
            evidence: keys.map { "The key \($0) is not locked out." },
            fix:
                "Run \"martlet ca withdraw \(first.shellWord)\" on a member, and likewise for any other."
        )
    }

    private var guests: Finding? {
        guard listing?.lacksRevocations == true, listing?.listing != .unused else { return nil }
        return Finding(
            .etcdCA, impact: .risk,
            summary:
                "The cluster accepts every certificate from etcd's CA, even one that etcd refuses.",
            evidence: [
                "An earlier release made this standby, and did not ask for etcd's revocation list."
            ],
            fix:
                "On a member, run \"martlet ca confirm --client-crl-file=FILE\" with etcd's list, or "
                + "\"martlet ca confirm --source-clients=all\" if etcd has none. If the source has a managed CA, "
                + "issue its applications certificates here instead, and withdraw etcd-ca.")
    }

    private func rotation(_ ca: CAReport) -> Finding? {
        guard ca.phase != .steady || ca.isPrepared else { return nil }
        let awaited = ca.awaited.isEmpty ? "your next command" : ca.awaited.joined(separator: ", ")
        let fix =
            if ca.phase == .awaitingClients {
                "Once every application has renewed its files and loaded them, run \"martlet ca rotate "
                    + "--clients-updated\" on a member."
            } else if ca.phase == .switching {
                "Start, repair or remove those members if they are down. The rotation then finishes automatically; "
                    + "only if this finding stays, run \"martlet ca rotate\" on a member."
            } else if ca.awaited.isEmpty {
                "Run \"martlet ca rotate\" on a member."
            } else {
                "Start, repair or remove those members, and run \"martlet ca rotate\" on a member."
            }
        return Finding(
            .caRotation, impact: .risk,
            summary: "The rotation of the CA is not finished, so the old CA is still trusted.",
            evidence: [
                "It waits for \(ca.phase == .awaitingClients ? "your confirmation" : awaited)."
            ],
            fix: fix)
    }
}
