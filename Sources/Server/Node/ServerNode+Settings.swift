// ServerNode+Settings.swift: derives the replica's settings from the configuration.
// Belongs here: that mapping. Never here: flags and their checks (Settings).

internal import Etcd
internal import Host
internal import Member
internal import NIOCore
internal import NIOPosix
internal import Offline
internal import Raft
internal import Settings
internal import Storage

extension ServerNode {
    static func settings(
        _ configuration: Configuration, _ stored: StoredIdentity,
        _ group: MultiThreadedEventLoopGroup, _ clocks: PeerClocks
    ) throws(NodeError) -> ReplicaSettings {
        var settings = ReplicaSettings(
            identity: stored.identity,
            member: MemberRow(
                id: stored.identity.member.rawValue, name: configuration.name,
                peerURLs: configuration.initialAdvertisePeerURLs.map(\.description),
                clientURLs: configuration.advertiseClientURLs.map(\.description), role: .voter))
        settings.initialMembers = stored.initialMembers
        settings.promotesLearners = configuration.autoPromote
        settings.hasAutomaticMembership = configuration.allowsAutomaticJoin
        settings.correctsPeerURLs = !configuration.advertisesDefaultPeerURL
        settings.executor.managesCA = !configuration.caDirectory.isEmpty
        settings.voting = configuration.voting
        settings.voterReplacementMilliseconds = configuration.voterReplacementMilliseconds
        settings.failureDomain = configuration.failureDomain
        settings.closesWhenIsolated = configuration.closesWhenIsolated
        settings.closesWhenSick = configuration.closesWhenSick
        settings.executor.minimumLeaseTTL = configuration.minimumLeaseTTLSeconds
        settings.executor.quotaBytes = configuration.quotaBackendBytes.map(QuotaThresholds.limit)
        settings.executor.strictReconfigCheck = configuration.strictReconfigCheck
        settings.executor.acceptedFormat = configuration.keepsPlainValues ? .plain : .newest
        settings.constrain(to: configuration.memoryBudget)
        settings.executor.maxLearners = configuration.maxLearners
        settings.executor.tokenTTLSeconds = UInt64(configuration.authTokenTTLSeconds)
        settings.electionTimeoutMilliseconds = UInt64(configuration.electionTimeoutMilliseconds)
        settings.fastFailover = configuration.fastFailover
        settings.isFailoverAdaptive = configuration.isFailoverAdaptive
        if !configuration.isQuorumFirst { settings.quorumFirstMilliseconds = 0 }
        settings.failoverTimeoutMilliseconds = UInt64(configuration.failoverTimeoutMilliseconds)
        settings.leaderPriority = configuration.leaderPriority
        settings.heartbeatMilliseconds = UInt64(configuration.heartbeatIntervalMilliseconds)
        settings.requestTimeoutMilliseconds = UInt64(configuration.requestTimeout.milliseconds)
        settings.autoCompaction = configuration.autoCompaction
        settings.standbySource = configuration.standby.source
        do throws(CommandError) {
            settings.initialSource = try CAFolder(of: configuration)?.initialSource()
        } catch {
            throw .offline(error)
        }
        if configuration.standby.hasDefaultRetention {
            settings.autoCompaction = .periodic(StandbySettings.retention)
            settings.executor.compactsOnlyAsStandby = true
        }
        settings.compactionBatchLimit = configuration.compactionBatchLimit
        settings.compactionSleepMilliseconds = UInt64(
            max(1, configuration.compactionSleepInterval.milliseconds))
        settings.cleanupIntervalSeconds = configuration.cleanupInterval.components.seconds
        settings.loopCount = Array(group.makeIterator()).count
        settings.readClocks = { clocks.read() }
        settings.seed = .random(in: 0 ... .max)
        settings.incarnation = .random(in: 0 ... .max)
        return settings
    }
}

extension Configuration {
    var voting: VotingPolicy {
        guard allowsAutomaticJoin || k8sDqlite.isOn else { return .fixed }
        return neverVotes ? .never : .movable
    }
}
