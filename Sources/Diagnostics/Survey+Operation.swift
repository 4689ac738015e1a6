// Survey+Operation.swift: findings about load, latency, clocks, releases and settings.
// Belongs here: these rules, their thresholds and messages. Never here: availability, storage and certificates.

internal import Calls
internal import Etcd
internal import Formatting

extension Survey {
    /// High enough not to flag a Kubernetes API server, which is often a cluster's only client.
    private static let busyRequestsPerSecond = 500.0
    private static let busyShare = 0.8
    /// The threshold for reporting unplanned leader changes as too frequent.
    private static let frequentChanges = (count: 3, seconds: 900.0)

    var operationFindings: [Finding] {
        [
            frequentLeaderChanges, slowNetwork, connectionLimit, busyClient, mixedReleases,
            mixedSettings, noFsync,
            clockSkew, desiredSize,
        ].compactMap { $0 }
    }

    /// A member whose backups fail is left out: its errors are reported by that finding, which also points to its log.
    var loggedErrors: [Finding] {
        members.compactMap { member in
            guard let report = member.report, !report.recentError.isEmpty,
                !membersWithFailingBackups.contains(where: { $0.row.id == report.id })
            else { return nil }
            return Finding(
                .loggedError, impact: .risk,
                summary: "\(member.name) logged an error in the last minute.",
                evidence: [report.recentError],
                fix:
                    "Read the details in \(logs(of: [member], options: "-p err -e")), and look the message up in "
                    + "Messages.md.")
        }
    }

    private func names(where condition: MemberReport.Condition) -> String? {
        let names = reporting.filter { $0.report.has(condition) }.map(\.name)
        return names.isEmpty ? nil : names.joined(separator: ", ")
    }

    private var frequentLeaderChanges: Finding? {
        guard let newest else { return nil }
        let recent = leaderChanges.filter {
            $0.cause != LeaderChange.Cause.transfer.rawValue
                && newest.age(of: $0.time / 1000) < Self.frequentChanges.seconds
        }
        guard recent.count >= Self.frequentChanges.count else { return nil }
        let former = members.filter { member in recent.contains { $0.former == member.row.id } }
        let failed = former.isEmpty ? members : former
        return Finding(
            .leaderChanges, impact: .risk,
            summary: "The leader failed \(recent.count) times in the last 15 minutes.",
            evidence: recent.prefix(5).map {
                "\(Units.time(seconds: $0.time / 1000)): \($0.causeText(in: self))"
            },
            fix:
                "Look for crashes in \(logs(of: failed, options: "-p warning")), and for CPU limits, swapping and "
                + "packet loss. If stalls cannot be avoided, raise --martlet-failover-timeout on all members."
        )
    }

    private var slowNetwork: Finding? {
        let slow = reporting.flatMap { name, report in
            // The round-trip time should not exceed the heartbeat interval; etcd's default is 100 ms.
            let limit = Double(max(100, report.heartbeatMilliseconds)) * 1000
            return report.links.filter {
                $0.isConnected && Double($0.roundTripMicroseconds) > limit
            }.map {
                "A round trip from \(name) to \(self.name(of: $0.member)) takes "
                    + "\(Units.duration(microseconds: $0.roundTripMicroseconds))."
            }
        }
        let stalled = members.filter { $0.report?.has(.hung) == false }.flatMap { member in
            links(to: member).filter(\.link.isUnresponsive).map {
                "\($0.from) is connected to \(member.name), but got no response from it within half a second."
            }
        }
        guard !slow.isEmpty || !stalled.isEmpty else { return nil }
        return Finding(
            .slowNetwork, impact: .degradation,
            summary: "Messages between members are delayed or lost.",
            evidence: stalled + slow,
            fix:
                "Check the network with \"ping -M do -s 1472\", which also tests the MTU, then firewalls, and the "
                + "hosts for CPU overload. For distant members, raise --heartbeat-interval and --election-timeout."
        )
    }

    private var connectionLimit: Finding? {
        let lacksMemory = reporting.contains {
            $0.report.memoryShortages.contains(MemoryShortage.connectionRefused.name)
        }
        let (limit, setting) =
            lacksMemory
            ? ("memory budget", "the memory limit")
            : ("limit of open files", "LimitNOFILE= in the systemd unit")
        return names(where: .atConnectionLimit).map {
            Finding(
                .connectionLimit, impact: .degradation, summary: "Client connections are refused.",
                evidence: ["\($0) reached the \(limit) in the last minute."],
                fix: "Find clients that leak connections with \"ss -tn\", or raise \(setting).")
        }
    }

    private var busyClient: Finding? {
        let reports = reporting.map(\.report)
        let total = reports.reduce(0) { $0 + Double($1.requestsPerSecond) }
        let rates = Dictionary(
            reports.map { ($0.busiestClient, Double($0.busiestPerSecond)) }, uniquingKeysWith: +)
        guard let rate = rates.values.max(), rate >= Self.busyRequestsPerSecond,
            rate >= Self.busyShare * total
        else {
            return nil
        }
        return Finding(
            .busyClient, impact: .risk, summary: "One client causes most of the load.",
            evidence: [
                "It sends \(Units.number(rate)) requests per second, \(Units.percent(rate / max(rate, total))) of all."
            ],
            fix:
                "\"martlet top\" lists the clients. If this load is expected, pass --ignore=busy-client."
        )
    }

    private var mixedReleases: Finding? {
        var releases = reporting.map { (name: $0.name, release: $0.report.release) }
        if reporting.allSatisfy({ !$0.report.has(.partial) }) {
            releases += members.filter { $0.report == nil && isConnected($0) }.map {
                ($0.name, "an older release")
            }
        }
        guard Set(releases.map(\.release)).count > 1 else { return nil }
        return Finding(
            .mixedReleases, impact: .risk, summary: "The members run different releases.",
            evidence: releases.map { "\($0.name) runs \($0.release)." },
            fix:
                "Finish the upgrade: install the new release and restart one member at a time, the leader last. See "
                + "\"Rolling upgrade and downgrade\" in Upgrade.md.")
    }

    private var mixedSettings: Finding? {
        let known = reporting.filter { !$0.report.has(.partial) }
        let settings: [(name: String, value: (MemberReport) -> String)] = [
            ("quota", { $0.quotaBytes > 0 ? "\($0.quotaBytes) bytes" : "none" }),
            ("failure detection", \.failureDetection),
            ("automatic compaction", { $0.has(.compactsAutomatically) ? "on" : "off" }),
        ]
        let evidence =
            settings.filter { setting in
                Set(known.map { setting.value($0.report) }).count > 1
            }
            .flatMap { setting in
                known.map { "\(setting.name) of \($0.name): \(setting.value($0.report))" }
            } + differingValues
        guard !evidence.isEmpty else { return nil }
        return Finding(
            .mixedSettings, impact: .risk,
            summary:
                "Settings differ, so the cluster's behavior depends on which member leads or serves.",
            evidence: evidence,
            fix:
                "Set the quota, the history retention, the audit log and the backups once, with "
                + "\"martlet config set\". Give all members the same other flags and key file, and restart one at "
                + "a time."
        )
    }

    private var noFsync: Finding? {
        let restarts = members.filter { $0.report?.has(.skipsFsync) == true }.map {
            $0.supervisor.restart($0.name)
        }
        return names(where: .skipsFsync).map {
            Finding(
                .noFsync, impact: .risk, summary: "A host crash can lose acknowledged writes.",
                evidence: ["--unsafe-no-fsync is set on \($0)."],
                fix: "Remove that flag, and \(restarts.joined(separator: ", then ")).")
        }
    }

    private var clockSkew: Finding? {
        let evidence = reporting.flatMap { name, report in
            report.links.filter { $0.isConnected && $0.clockLeadMilliseconds > 0 }.map {
                "The clock of \(self.name(of: $0.member)) is "
                    + "\(Units.duration(seconds: Double($0.clockLeadMilliseconds) / 1000)) ahead of that of \(name)."
            }
        }
        guard !evidence.isEmpty else { return nil }
        return Finding(
            .clockSkew, impact: .risk,
            summary:
                "Clocks differ, which affects certificates, tokens and logs, but not consensus.",
            evidence: evidence, fix: "Run \"timedatectl set-ntp true\" on these hosts.")
    }

    private var desiredSize: Finding? {
        guard let size = newest?.desiredSize, size > 0, size != members.count else { return nil }
        return Finding(
            .desiredSize, impact: .risk, summary: "The cluster does not have its desired size.",
            evidence: [
                "It has \(Units.count(members.count, "member")), and the desired size is \(size)."
            ],
            fix: size > members.count
                ? (newest?.ca == nil
                    ? "Start the missing members" : "Add hosts with \"martlet token create\"")
                    + ", or run \"martlet scale \(members.count)\"."
                : "Surplus members leave once the others are up and have caught up: run \"martlet status\" again."
        )
    }
}
