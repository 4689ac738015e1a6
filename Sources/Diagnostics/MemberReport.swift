// MemberReport.swift: the health report that a member sends to its peers and to `martlet status`.
// Belongs here: fields and their numbers. Never here: judging them (Diagnosis.swift).
// Invariant: no key, value, user or client address is in a report, because the status page needs no login. The
// exceptions are a prefix that a quota rule limits, and the name in a client's certificate that is about to expire.

package import Calls
package import Etcd
package import Member

/// One member's state; unknown numbers are 0.
package struct MemberReport: FieldMessage {
    /// A status flag of a member, encoded by name so that newer releases can add more.
    package enum Condition: String {
        case diskFull, corrupt, stalled, receivingSnapshot, hung, atConnectionLimit
        case backupFailing, uploadFailing, skipsFsync, compactsAutomatically, failsOverFast
        /// The member has the continuous backup flags, or lacks them although the cluster has an archive.
        case archives, lacksArchiveFlags
        case archiveLags, hasFixedFailoverTimeout
        /// The member had committed entries that its leader lacked when it was asked afterward.
        case aheadOfLeader
        /// The member lacks `--martlet-members`, so as the leader it ignores the desired size.
        case hasManualMembership
        /// The member refuses a batch that exceeds its memory, and the others cannot commit it alone.
        case refusesBatch
        /// The member makes scheduled backups whether or not it leads.
        case backsUpAsFollower
        /// The report was built from etcd's Status and metrics, and lacks the other conditions.
        case partial
        /// The member has stopped leading in `term`, because it heard from no quorum; only in unsolicited reports.
        case steppedDown
        /// The member's disk is too small for the snapshot that it needs.
        case lacksSnapshotSpace
        case turnsClientsAway
        /// The member lets the leader move votes, and may or must not have one itself.
        case movesVotes, neverVotes
    }

    package var id: UInt64 = 0
    package var clusterID: UInt64 = 0
    /// A digest of the cluster's incarnation; the incarnation itself is secret, because members use it as a credential.
    package var incarnationDigest: UInt64 = 0
    package var release = ""
    /// The member's clock, in milliseconds since 1970.
    package var time: Int64 = 0
    package var uptimeSeconds: Int64 = 0
    package var members: [WireMember] = []
    package var term: UInt64 = 0
    package var leader: UInt64 = 0
    package var lastTerm: UInt64 = 0
    package var lastIndex: UInt64 = 0
    package var committed: UInt64 = 0
    /// The commit index five to ten seconds ago; a member that has not applied it is lagging, however high the load.
    package var earlierCommitted: UInt64 = 0
    package var applied: UInt64 = 0
    package var revision: Int64 = 0
    package var compactedRevision: Int64 = 0
    /// In seconds since 1970, like `lastBackup`.
    package var lastCompaction: Int64 = 0
    package var databaseBytes: Int64 = 0
    package var bytesInUse: Int64 = 0
    package var quotaBytes: Int64 = 0
    /// Nil if the member's release does not report it.
    package var space: SpaceReport?
    package var alarms: [String] = []
    var conditions: [String] = []
    /// The recent mean latency of the WAL's fsync.
    package var fsyncMicroseconds: Int64 = 0
    /// For how long the oldest unfinished write to the WAL has waited.
    package var diskWaitMilliseconds: Int64 = 0
    package var links: [LinkReport] = []
    package var certificates: [CertificateReport] = []
    /// Why the configured certificates or keys cannot be loaded now.
    package var fileError = ""
    package var leaderChanges: [LeaderChange] = []
    package var backupIntervalSeconds: Int64 = 0
    /// The time of the newest scheduled backup, or of the newest snapshot that a client fetched.
    ///
    /// With an archive but no scheduled backups, it is the time at which the archive last had all changes.
    package var lastBackup: Int64 = 0
    /// Without an archive, the value of `ArchiveRecord.baseRequests` that a stored scheduled backup satisfies.
    package var backupRequests: UInt64 = 0
    package var desiredSize: Int64 = 0
    package var heartbeatMilliseconds: Int64 = 0
    package var electionMilliseconds: Int64 = 0
    /// The threshold of fast failover, if it was set.
    package var failoverMilliseconds: Int64 = 0
    package var requestsPerSecond: Int64 = 0
    /// The request rate of the busiest client; `busiestClient` identifies it by a digest that all members share.
    package var busiestPerSecond: Int64 = 0
    package var busiestClient: UInt64 = 0
    /// The message of an error that was logged in the last minute, without its fields.
    package var recentError = ""
    package var memoryLimitBytes: Int64 = 0
    /// The names of the memory shortages of the last minute.
    package var memoryShortages: [String] = []
    /// The limits behind those of `memoryShortages` that the replica or the leader caused.
    var exceededLimits: [LimitReport] = []
    /// Nil if the cluster has no archive.
    package var archive: ArchiveProgress?
    /// The round of the request that this report responds to; 0 in an unsolicited report.
    package var round: UInt64 = 0
    /// Nil if the member's release makes no restart checks.
    package var restart: RestartReport?
    /// An absolute path.
    package var dataDirectory = ""
    /// The peer URLs that the member is configured with, which the member list may lack.
    package var advertisedURLs: [String] = []
    /// Nil if the member's release knows no quota rules.
    package var quotas: QuotaReport?
    /// Nil if the member's release knows no standbys.
    package var standby: StandbyReport?
    /// Nil if the member's release does not report it.
    package var supervisor: Supervisor?
    private var stateName = ""
    package var leaderPriority: Int32 = 0
    package var failureDomain = ""
    /// Nil unless the member manages a CA.
    package var ca: CAReport?
    package var expiringClients: [ExpiringClient] = []
    package var orphanedClients: [OrphanedClient] = []
    /// Nil unless a caller that may see them has asked this member for them.
    package var seenClients: SeenClients?
    /// Whether a login as root would show more.
    package var hidesNames = false
    /// This and `events` are nil if the member's release does not report them.
    package var config: ConfigReport?
    package var events: EventLog?
    /// The IDs of the voters in the newest configuration of the member's log; empty if its release does not report it.
    package var voters: [String] = []
    /// During a joint change, the former voters, of which a quorum is needed too.
    package var outgoingVoters: [String] = []

    /// Nil if the member's release does not report it.
    package var state: ServiceState? {
        get { ServiceState(rawValue: stateName) }
        set { stateName = newValue?.rawValue ?? "" }
    }

    package init(id: UInt64 = 0, clusterID: UInt64 = 0, archive: ArchiveProgress? = nil) {
        self.id = id
        self.clusterID = clusterID
        self.archive = archive
    }

    package static var empty: Self { Self() }

    package func has(_ condition: Condition) -> Bool { conditions.contains(condition.rawValue) }

    /// Whether the member can take no entries until it has installed a snapshot; one that repairs itself can.
    var awaitsSnapshot: Bool {
        (has(.receivingSnapshot) || has(.lacksSnapshotSpace)) && !has(.corrupt)
    }

    package mutating func set(_ condition: Condition, if isTrue: Bool = true) {
        if isTrue { conditions.append(condition.rawValue) }
    }

    /// Sets `aheadOfLeader`, given reports that were made after this one.
    package mutating func compare(withLater reports: some Sequence<MemberReport>) {
        guard
            let later = reports.first(where: {
                $0.id == leader && $0.leader == leader && $0.term == term
            })
        else { return }
        set(.aheadOfLeader, if: committed > max(later.lastIndex, later.committed))
    }

    func link(to member: UInt64) -> LinkReport? { links.first { $0.member == member } }

    /// The seconds from `timestamp`, in seconds since 1970, to the time of this report.
    package func age(of timestamp: Int64) -> Double { Double(time) / 1000 - Double(timestamp) }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &id)
        try fields.field(2, &clusterID)
        try fields.field(3, &incarnationDigest)
        try fields.field(4, &release)
        try fields.field(5, &time)
        try fields.field(6, &uptimeSeconds)
        try fields.field(7, &members)
        try fields.field(8, &term)
        try fields.field(9, &leader)
        try fields.field(10, &lastTerm)
        try fields.field(11, &lastIndex)
        try fields.field(12, &committed)
        try fields.field(13, &earlierCommitted)
        try fields.field(14, &applied)
        try fields.field(15, &revision)
        try fields.field(16, &compactedRevision)
        try fields.field(17, &lastCompaction)
        try fields.field(18, &databaseBytes)
        try fields.field(19, &bytesInUse)
        try fields.field(20, &quotaBytes)
        try fields.field(21, &alarms)
        try fields.field(22, &conditions)
        try fields.field(23, &fsyncMicroseconds)
        try fields.field(24, &diskWaitMilliseconds)
        try fields.field(25, &links)
        try fields.field(26, &certificates)
        try fields.field(27, &fileError)
        try fields.field(28, &leaderChanges)
        try fields.field(29, &backupIntervalSeconds)
        try fields.field(30, &lastBackup)
        try fields.field(31, &desiredSize)
        try fields.field(32, &heartbeatMilliseconds)
        try fields.field(33, &electionMilliseconds)
        try fields.field(34, &requestsPerSecond)
        try fields.field(35, &busiestPerSecond)
        try fields.field(36, &busiestClient)
        try fields.field(37, &recentError)
        try fields.field(38, &round)
        try fields.field(39, &failoverMilliseconds)
        try fields.field(40, &memoryLimitBytes)
        try fields.field(41, &memoryShortages)
        try fields.field(42, &archive)
        try fields.field(43, &restart)
        try fields.field(44, &dataDirectory)
        try fields.field(45, &advertisedURLs)
        try fields.field(46, &standby)
        try fields.field(47, &supervisor)
        try fields.field(48, &quotas)
        try fields.field(49, &space)
        try fields.field(50, &exceededLimits)
        try fields.field(51, &stateName)
        try fields.field(52, &leaderPriority)
        try fields.field(53, &failureDomain)
        try fields.field(54, &ca)
        try fields.field(55, &expiringClients)
        try fields.field(56, &config)
        try fields.field(57, &events)
        try fields.field(58, &voters)
        try fields.field(59, &outgoingVoters)
        try fields.field(60, &orphanedClients)
        try fields.field(61, &backupRequests)
        try fields.field(62, &seenClients)
        try fields.field(63, &hidesNames)
    }
}

/// The connection that a member opens to another.
package struct LinkReport: FieldMessage {
    package var member: UInt64 = 0
    package var isConnected = false
    private var failureText = ""
    private var faultName = ""
    /// Whether the other member's attempts to connect arrive here, but never complete.
    package var isHalfOpen = false
    /// Whether the other member's release sends reports.
    package var sendsReports = false
    package var roundTripMicroseconds: Int64 = 0
    /// By how much the other member's clock is ahead; 0 if they differ by less than a second.
    package var clockLeadMilliseconds: Int64 = 0
    /// Whether the other member is connected, but did not respond to the report request in time.
    package var isUnresponsive = false
    /// How often the connection broke in the last five minutes.
    package var disconnects: Int64 = 0
    /// The peer URL of a second process that claimed to be the other member in the last minute.
    package var cloneURL = ""
    /// The unlisted peer URL with which the other member recently tried to connect.
    package var unlistedURL = ""
    /// Whether the connection for forwarded requests is down.
    package var lacksForwarding = false
    /// What ran the other member when it last connected.
    package var supervisor: Supervisor?

    /// Why the last attempt to connect failed.
    package var failure: ConnectionFailure? {
        get { ConnectionFailure(reported: failureText, faultName: faultName) }
        set {
            failureText = newValue?.description ?? ""
            faultName = newValue?.fault.rawValue ?? ""
        }
    }

    package var isWorking: Bool { isConnected && !isUnresponsive }

    package init(member: UInt64 = 0, isConnected: Bool = false) {
        self.member = member
        self.isConnected = isConnected
    }

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &member)
        try fields.field(2, &isConnected)
        try fields.field(3, &failureText)
        try fields.field(4, &isHalfOpen)
        try fields.field(5, &sendsReports)
        try fields.field(6, &roundTripMicroseconds)
        try fields.field(7, &clockLeadMilliseconds)
        try fields.field(8, &isUnresponsive)
        try fields.field(9, &disconnects)
        try fields.field(10, &cloneURL)
        try fields.field(11, &unlistedURL)
        try fields.field(12, &lacksForwarding)
        try fields.field(13, &faultName)
        try fields.field(14, &supervisor)
    }
}

package struct CertificateReport: FieldMessage {
    /// "server", "peer", "peer-client", "client-ca" or "peer-ca".
    package var use = ""
    package var file = ""
    /// In seconds since 1970.
    package var notBefore: Int64 = 0
    package var notAfter: Int64 = 0
    package var hosts: [String] = []
    /// The advertised URLs whose hosts the certificate does not cover.
    package var mismatchedURLs: [String] = []

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &use)
        try fields.field(2, &file)
        try fields.field(3, &notBefore)
        try fields.field(4, &notAfter)
        try fields.field(5, &hosts)
        try fields.field(6, &mismatchedURLs)
    }
}

/// The start of a new term with a leader, as one member saw it.
package struct LeaderChange: FieldMessage {
    /// Why the former leader's term ended.
    package enum Cause: String {
        case transfer
        case connectionClosed = "connection-closed"
        case missedHeartbeats = "missed-heartbeats"
        case lostQuorum = "lost-quorum"
    }

    /// In milliseconds since 1970.
    package var time: Int64 = 0
    package var term: UInt64 = 0
    package var former: UInt64 = 0
    package var leader: UInt64 = 0
    package var cause = ""
    /// Why leadership was transferred; only the former leader knows that.
    package var reason = ""
    package var outageMilliseconds: Int64 = 0
    /// The members' names at that time, since they may be removed later.
    package var formerName = ""
    package var leaderName = ""

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &time)
        try fields.field(2, &term)
        try fields.field(3, &former)
        try fields.field(4, &leader)
        try fields.field(5, &cause)
        try fields.field(6, &reason)
        try fields.field(7, &outageMilliseconds)
        try fields.field(8, &formerName)
        try fields.field(9, &leaderName)
    }
}

/// The response of `martletpb.Status/Report`: the member's own report, then those of the peers that responded to it.
package struct ClusterReport: FieldMessage {
    package var reports: [MemberReport]

    package init(reports: [MemberReport]) { self.reports = reports }

    /// Whether the responding member manages a CA, and so admits its clients by list.
    package var managesCA: Bool { reports.first?.ca != nil }

    package static var empty: Self { Self(reports: []) }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &reports)
    }
}
