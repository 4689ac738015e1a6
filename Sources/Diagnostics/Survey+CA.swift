// Survey+CA.swift: findings about a managed CA.
// Belongs here: these rules and their messages. Never here: expiry (Survey+Certificates.swift).

internal import Etcd

extension Survey {
    var caFindings: [Finding] {
        guard
            let newest = reporting.compactMap(\.report.ca).max(by: {
                ($0.generation, $1.awaited.count) < ($1.generation, $0.awaited.count)
            }
            )
        else { return [] }
        return reporting.compactMap(caMember)
            + [exposure(newest), rotation(newest)].compactMap { $0 }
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

    private func exposure(_ ca: CAReport) -> Finding? {
        guard !ca.exposedTo.isEmpty else { return nil }
        return Finding(
            .caExposed, impact: .risk,
            summary: "A host that is not a member has had the key of the cluster's CA.",
            evidence: ca.exposedTo.map {
                "Whoever has the disk that \($0) had can forge certificates."
            },
            fix: "Unless that host is about to join, "
                + (ca.phase == .steady ? "run" : "finish the current rotation, and then run")
                + " \"martlet ca rotate\" on a member.")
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
