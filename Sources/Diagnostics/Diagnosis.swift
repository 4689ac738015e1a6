// Diagnosis.swift: the verdict on a cluster, and the findings behind it.
// Belongs here: ordering findings, and deriving the verdict. Never here: the rules (Survey+….swift), presentation.

internal import Calls
internal import Etcd
internal import Formatting
internal import Member

/// Something that an operator should act on.
package struct Finding {
    /// The finding's ID in JSON output and for `--ignore`.
    package enum Kind: String, CaseIterable {
        case unreachable
        case quorumLost = "quorum-lost"
        case differentClusters = "different-clusters"
        case memberDown = "member-down"
        case partition
        case turnsClientsAway = "turns-clients-away"
        case failureDomain = "failure-domain"
        case neverVote = "never-vote"
        case peerRejected = "peer-rejected"
        case peerURL = "peer-url"
        case newConnections = "new-connections"
        case restartBlocked = "restart-blocked"
        case restartUnchecked = "restart-unchecked"
        case clientURL = "client-url"
        case clone, flapping, learner, lagging, hung, corruption
        case diskFull = "disk-full"
        case diskFilling = "disk-filling"
        case slowDisk = "slow-disk"
        case slowNetwork = "slow-network"
        case leaderChanges = "leader-changes"
        case certificateAddress = "certificate-address"
        case certificateExpiry = "certificate-expiry"
        case certificateFile = "certificate-file"
        case clientCertificate = "client-certificate"
        case clientCA = "client-ca"
        case caExposed = "ca-exposed"
        case caRotation = "ca-rotation"
        case caMember = "ca-member"
        case caKeys = "ca-keys"
        case caWithdrawn = "ca-withdrawn"
        case etcdCA = "etcd-ca"
        case quota
        case prefixQuota = "prefix-quota"
        case noCompaction = "no-compaction"
        case busyClient = "busy-client"
        case connectionLimit = "connection-limit"
        case memoryShortage = "memory-shortage"
        case memoryLimit = "memory-limit"
        case mixedReleases = "mixed-releases"
        case mixedSettings = "mixed-settings"
        case noFsync = "no-fsync"
        case clockSkew = "clock-skew"
        case desiredSize = "desired-size"
        case noBackups = "no-backups"
        case archive, replaced
        case standbyLag = "standby-lag"
        case standbyStopped = "standby-stopped"
        case standbyFlags = "standby-flags"
        case standbyClosed = "standby-closed"
        case forwarding
        case sourceAlarm = "source-alarm"
        case sourceQuota = "source-quota"
        case rollback
        case formerSourceWritten = "former-source-written"
        case standbyPromoted = "standby-promoted"
        case demoted
        case loggedError = "logged-error"
    }

    enum Impact: Int {
        /// The cluster works normally, but may not keep doing so.
        case risk
        /// The cluster is slower, or tolerates fewer failures.
        case degradation
        /// Requests fail, or data is in danger.
        case critical
    }

    package let kind: Kind
    let impact: Impact
    package let summary: String
    package var evidence: [String]
    package let fix: String
    /// When the condition began, in seconds since 1970; nil if no event says so.
    package var since: Int64?

    init(_ kind: Kind, impact: Impact, summary: String, evidence: [String], fix: String) {
        self.kind = kind
        self.impact = impact
        self.summary = summary
        self.evidence = evidence
        self.fix = fix
    }

    package var severity: String { impact == .critical ? "critical" : "warning" }
}

/// The verdict and findings derived from a survey.
package struct Diagnosis {
    enum State: String {
        case healthy, degraded
        case readOnly = "read-only"
        case unavailable, unknown
    }

    package let survey: Survey
    /// The most severe first.
    package var findings: [Finding]

    package init(_ survey: Survey, ignoring ignored: [Finding.Kind] = []) {
        self.survey = survey
        var all = survey.availabilityFindings + survey.certificateFindings
        all += survey.storageFindings + survey.memoryFindings + survey.operationFindings
        all += survey.archiveFindings + survey.memberFindings + survey.standbyFindings
        all += survey.quotaRuleFindings + survey.healthFindings + survey.voteFindings
        all += survey.caFindings + survey.configFindings
        // The advice for a conflict in the archive would make a replaced cluster the one that is restored.
        if all.contains(where: { $0.kind == .replaced }) { all.removeAll { $0.kind == .archive } }
        // Report logged errors only if every other finding is just a risk; a more severe finding may explain them.
        if all.allSatisfy({ $0.impact == .risk }) { all += survey.loggedErrors }
        all += survey.restartFindings
        if all.allSatisfy({ $0.impact == .risk }), let finding = survey.unfinishedChecks {
            all.append(finding)
        }
        for index in all.indices {
            all[index].evidence = all[index].evidence.map(survey.addingMemberNames)
        }
        all = survey.addingStarts(to: all)
        findings = [.critical, .degradation, .risk].flatMap { (impact: Finding.Impact) in
            all.filter { $0.impact == impact && !ignored.contains($0.kind) }
        }
    }

    var state: State {
        guard !survey.members.isEmpty else { return .unknown }
        guard survey.tolerance >= 0, survey.refusedBatch == nil else { return .unavailable }
        if survey.leader?.report?.alarms.isEmpty == false { return .readOnly }
        if survey.standby?.report.record.phase == .demoted { return .readOnly }
        let allFollow = survey.members.allSatisfy(survey.isFollowing)
        return allFollow && findings.allSatisfy { $0.impact == .risk } ? .healthy : .degraded
    }

    /// One line, such as "healthy, tolerates 1 failure".
    package var verdict: String {
        switch (state, survey.tolerance) {
        case (.unknown, _): "unknown, no member could be asked"
        case (.unavailable, _): "unavailable, no quorum"
        case (.degraded, _)
        where findings.contains {
            [.forwarding, .sourceAlarm].contains($0.kind) && $0.impact == .critical
        }:
            "degraded, forwarded writes fail"
        case (_, 0): "\(state.rawValue), tolerates no failure"
        case (_, let count): "\(state.rawValue), tolerates \(Units.count(count, "failure"))"
        }
    }

    /// The exit status, following the convention of Nagios plugins.
    package var exitStatus: Int32 {
        switch state {
        case .unknown: 3
        case .unavailable, .readOnly: 2
        case .healthy, .degraded:
            findings.contains { $0.impact == .critical } ? 2 : findings.isEmpty ? 0 : 1
        }
    }

    /// A short description of a member's health.
    package func condition(of member: Survey.Member) -> String {
        guard let report = member.report else {
            return survey.isConnected(member) ? "up, no details" : survey.outage(of: member).label
        }
        if report.has(.hung) || report.state == .hung { return "hung" }
        if !survey.isFollowing(member) { return "no leader" }
        if survey.isLagging(member) { return "lagging" }
        if report.has(.turnsClientsAway) { return "not serving" }
        if report.state == .cannotRelay { return "cannot forward" }
        return member.clientFailure.map { "up, but \($0.fault.label)" } ?? "up"
    }

    package func role(of member: Survey.Member) -> String {
        member.row.isLearner
            ? "learner" : member.row.id == survey.leader?.row.id ? "leader" : "voter"
    }

    /// The failure detection in effect; nil if no member reports it.
    package var failureDetection: String? {
        let known = survey.reporting.filter { !$0.report.has(.partial) }
        let kinds = Set(known.map(\.report.failureDetection))
        return kinds.count > 1 ? "differs between members" : kinds.first
    }
}

extension MemberReport {
    /// How this member detects that its leader has failed.
    var failureDetection: String {
        let heartbeat = "heartbeats every \(heartbeatMilliseconds) ms"
        let (rule, relation) =
            has(.hasFixedFailoverTimeout) ? ("fixed", "at") : ("adaptive", "from")
        let threshold = failoverMilliseconds > 0 ? " \(relation) \(failoverMilliseconds) ms" : ""
        return has(.failsOverFast)
            ? "\(rule)\(threshold) (fast failover), \(heartbeat)"
            : "fixed election timeout of \(electionMilliseconds) ms (fast failover is off), \(heartbeat)"
    }

    /// The data directory for a command that is to be pasted; older releases do not report it.
    var dataDirectoryWord: String { dataDirectory.isEmpty ? "DIR" : dataDirectory.shellWord }

    package var isEtcd: Bool { release.hasPrefix("etcd") }

    /// The bytes that count toward the quota; etcd counts its whole file.
    package var quotaUse: Int64 { isEtcd ? databaseBytes : bytesInUse }

    /// The earliest expiry of the member's certificates, in seconds since 1970.
    package var certificateExpiry: Int64? { certificates.map(\.notAfter).min() }

    /// The longest round trip to a connected peer.
    package var roundTripMicroseconds: Int64 {
        links.filter(\.isConnected).map(\.roundTripMicroseconds).max() ?? 0
    }
}

extension LeaderChange {
    /// Why the former leader's term ended.
    package func causeText(in survey: Survey) -> String {
        causeText(former: survey.name(of: former))
    }

    package func causeText(former name: String) -> String {
        switch Cause(rawValue: cause) {
        case .transfer: "leadership transfer" + (reason.isEmpty ? "" : " (\(reason))")
        case .connectionClosed: "\(name) crashed or closed its connections"
        case .missedHeartbeats: "missed heartbeats of \(name)"
        case .lostQuorum: "\(name) lost contact with a quorum"
        case nil: cause
        }
    }
}
