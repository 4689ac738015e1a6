// ServerNode+Metrics.swift: creates a member's metrics, and binds them to values that its components already maintain.
// Belongs here: which number each gauge reads. Never here: names and help texts (MetricGroups.swift).

internal import Calls
internal import Etcd
internal import Member
internal import Raft
internal import Settings

extension ServerNode {
    static func metrics(_ configuration: Configuration, _ identity: Identity) -> Metrics {
        let methods = Method.allCases.map { MetricMethod(path: $0.path, kind: $0.kind.metricKind) }
        return Metrics(
            identity: MetricIdentity(
                memberID: identity.member, serverVersion: Product.etcdVersion,
                clusterVersion: "3.6"), methods: methods,
            level: configuration.metricsLevel,
            makesBackups: !configuration.backup.directory.isEmpty,
            servesV2: configuration.enableV2)
    }

    func bindMetrics(sink: LogSink, audit: AuditLog?, mailboxes: [LoopMailbox]) {
        let status = status
        let ownID = identity.member
        metrics.mvcc.dbTotalBytes.bind { Double(status.published.totalBytes) }
        metrics.mvcc.dbInUseBytes.bind { Double(status.published.bytesInUse) }
        metrics.mvcc.currentRevision.bind { Double(status.published.revision) }
        metrics.mvcc.compactRevision.bind { Double(max(0, status.published.compactedRevision)) }
        metrics.server.hasLeader.bind { status.raft.leader == nil ? 0 : 1 }
        metrics.server.isLearner.bind { status.raft.isLearner ? 1 : 0 }
        metrics.server.isLeader.bind { status.raft.leader == ownID ? 1 : 0 }
        metrics.server.proposalsCommitted.bind { Double(status.raft.committed.rawValue) }
        metrics.server.proposalsApplied.bind { Double(status.published.applied.rawValue) }
        metrics.server.proposalsPending.bind { Double(status.replica.pendingProposals) }
        metrics.server.proposalsFailed.bind { UInt64(status.requests.failedProposals) }
        metrics.server.bindQuota { [flag = configuration.quotaBackendBytes] in
            status.settings.quotaBytes(or: flag)
        }
        metrics.server.isServing.bind { status.health.state.serves ? 1 : 0 }
        metrics.server.turnsClientsAway.bind { status.health.turnsClientsAway ? 1 : 0 }
        metrics.server.isCorrupt.bind { status.corruption.hasLocalCorruption ? 1 : 0 }
        metrics.server.authRevision.bind { Double(status.published.authMark.revision) }
        metrics.network.droppedLogLines.bind { sink.droppedLines }
        metrics.network.droppedAuditLines.bind { audit?.droppedLines ?? 0 }
        metrics.memory.bind(memory.budget, memory.clients)
        bindCounts(mailboxes)
    }

    private func bindCounts(_ mailboxes: [LoopMailbox]) {
        let counts = status.counts
        metrics.mvcc.bind(counts)
        metrics.mvcc.pendingEvents.bind {
            Double(mailboxes.reduce(0) { $0 + $1.eventsWaiting })
        }
        metrics.server.readIndexesFailed.bind { UInt64(counts.failedReadIndexes.now) }
        metrics.server.slowReadIndexes.bind { UInt64(counts.slowReadIndexes.now) }
    }
}

extension RPCKind {
    fileprivate var metricKind: MetricMethod.Kind {
        switch self {
        case .unary: .unary
        case .serverStream: .serverStream
        case .bidi: .bidiStream
        }
    }
}
