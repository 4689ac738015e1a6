// Executor+Standby.swift: the phases of a standby, as operators change them.
// Belongs here: what each phase allows. Never here: the source's changes (Executor+Following.swift).
//
//   copying --> following <--> stopped          following, stopped --> promoted
//      ^------------------------'               none, promoted --> demoted --> following, copying or none
//                                               none, promoted --> following (Executor+Rollback.swift)

internal import Calls
internal import Etcd
internal import Raft
internal import Storage

extension Executor {
    private static let bumpMax: Int64 = 1 << 40
    private static let checkAgeMillisecondsMax: UInt64 = 3000

    /// Whether leases are frozen, and clients may change no key, lease or user.
    var isReadOnly: Bool { standby.phase.isReadOnly }

    var expiresLeases: Bool {
        #if SIMULATION
            if StandbyBug.leasesExpire.isPlanted { return true }
        #endif
        return !refusesWrites
    }

    /// A stopped standby keeps its history, which may be the only one left.
    var mayCompactAutomatically: Bool {
        standby.phase == .following || !isReadOnly && !settings.compactsOnlyAsStandby
    }

    /// The status that a client gets for an error.
    func status(of error: EtcdError) -> RPCStatus {
        error == .readOnly ? standby.refusal : error.status
    }

    /// Refuses a request that would make a read-only cluster differ from its source.
    func refuseWrite(_ body: ReplicaRequest.Body) throws(RequestFailure) {
        switch body {
        case .auth(.login): return
        case .compact where standby.phase != .copying: return
        case .put, .deleteRange, .txn, .compact, .leaseGrant, .leaseRevoke, .auth, .v2:
            throw .refused(.readOnly)
        default: return
        }
    }

    /// Executes an action if the phase allows it, and responds with the record in either case.
    func run(_ request: StandbyRequest) throws(RequestFailure) -> [UInt8] {
        guard request.action != .obsolete else { throw .refused(.leaderChanged) }
        if request.action != .read { try refuseIfCorrupt() }
        let isAccepted = try changingStandby { () throws(StorageError) in try perform(request) }
        return StandbyResponse.with {
            $0.header = header(revision: keys.revision)
            $0.record = standby
            $0.isAccepted = isAccepted
        }.encoded()
    }

    /// Runs `body`, and stores the record if `body` has changed it.
    func changingStandby<Result>(_ body: () throws(StorageError) -> Result) throws(RequestFailure)
        -> Result
    {
        try storing { () throws(StorageError) in
            let before = standby
            let result = try body()
            if standby != before { try standby.write(to: meta) }
            return result
        }
    }

    private func perform(_ request: StandbyRequest) throws(StorageError) -> Bool {
        switch (request.action, standby.phase) {
        case (.read, _): break
        case (.barrier, .following): standby.barrier += 1
        case (.volunteer, _) where standby.unreachableTerm == batch.term.rawValue:
            standby.volunteer = request.member
        case (.report, _):
            let isVoter = members.contains { $0.id == request.report.member && !$0.isLearner }
            relay?.add(request.report, isFromVoter: isVoter, now: now)
        case (.startRollback, .none), (.startRollback, .promoted): return startRollback(request)
        case (.cancelRollback, _) where standby.rollback.isActive: endRollback("it was canceled")
        case (.stopRelay, _) where standby.relay.isOn:
            standby.relay = .empty
            standby.refuseTask("another command has turned forwarding off")
            // A check of the evidence does not justify a promotion without the hold.
            standby.task.term = 0
        case (.switchBack, _) where isSwitchingBack: break
        case (.cutOver, .following) where standby.relays && isCheckedForPromotion,
            (.switchBack, _) where standby.rollback.stage == .ready,
            (.startRelay, .following), (.prepare, .following), (.check, .following),
            (.resume, .following),
            (.resume, .stopped),
            (.resume, .demoted), (.replace, .following), (.replace, .stopped), (.replace, .demoted),
            (.replace, .copying) where !standby.gapBackup.isEmpty:
            standby.rollback.writesPerSecond = 0
            let number = standby.task.number + 1
            standby.task = .with {
                $0.number = number
                $0.term = batch.term.rawValue
                $0.request = request
                $0.milliseconds = now.milliseconds
            }
        case (.promote, .following) where !standby.relays && isCheckedForPromotion: try promote()
        case (.force, .following), (.force, .stopped):
            guard (1...Self.bumpMax).contains(request.bump), keys.revision + request.bump < 1 << 42
            else {
                return false
            }
            standby.refuseTask("another command has forced the promotion")
            try promote()
            try beginTimeline()
            try jump(to: keys.revision + request.bump)
            compaction.begin(at: keys.revision)
            try compactor.begin(at: keys.revision)
        case (.demote, .none), (.demote, .promoted):
            if standby.rollback.isActive { endRollback("the cluster was demoted") }
            standby.enter(.demoted)
            standby.task.term = 0
            standby.promotedRevision = 0
            standby.strayRevision = 0
            standby.sourceClusterID = 0
            standby.sourceTerm = 0
            standby.sourceIndex = 0
            standby.memberURLs = []
            standby.comparedRevision = 0
            standby.comparedSecond = 0
            leases.unshareAll()
        case (.cancelDemotion, .demoted):
            standby.enter(.none)
            standby.refuseTask("another command has canceled the demotion")
            try restartLeases()
        default: return false
        }
        return true
    }

    private var isCheckedForPromotion: Bool {
        let task = standby.task
        return task.request.action == .check && task.isFinished && task.refusal.isEmpty
            && task.term == batch.term.rawValue
            && (task.revision == keys.revision || standby.relays)
            && now.since(Tick(milliseconds: task.milliseconds)) <= Self.checkAgeMillisecondsMax
    }

    func promote() throws(StorageError) {
        standby.enter(.promoted)
        standby.promotedRevision = keys.revision
        standby.relay = .empty
        // The flags alone decide from here on, and a rollback must not cut off the clients that they admit.
        standby.sourceClients = .kept
        #if SIMULATION
            if StandbyBug.leasesNotRestarted.isPlanted { return }
        #endif
        try restartLeases()
    }

    /// Gives every lease its full TTL, counted from the commit of this batch.
    private func restartLeases() throws(StorageError) {
        for row in try leaseTable.all() where row.remaining > 0 {
            try store(row, isPersisted: row.remaining == row.timeToLive)
            batch.granted(row.id)
        }
    }

    /// Adds or replaces a lease, with its full TTL.
    func store(_ row: LeaseRow, isPersisted: Bool = false) throws(StorageError) {
        let seconds = row.timeToLive
        if !isPersisted {
            try leaseTable.set(LeaseRow(id: row.id, timeToLive: seconds, remaining: seconds))
        }
        leases.insert(
            Lease(
                id: row.id, timeToLive: seconds,
                deadline: now.advanced(milliseconds: UInt64(seconds) * 1000),
                persistedTimeToLive: seconds, entry: batch.logIndex))
        noteChanges(1)
    }

    /// Raises the revision without events, so that watches read from the store and notice a compaction.
    func jump(to revision: Int64) throws(StorageError) {
        try meta.set(.revisionFloor, to: revision)
        keys.revision = revision
        batch.firstTimedRevision = revision
        batch.dropEvents()
    }

    /// Starts a timeline that branches from the present one at the current revision.
    func beginTimeline() throws(StorageError) {
        let connection = keys.reader.connection
        guard let parent = try StoreTimeline(storedOn: connection) else { return }
        let config = try ConfigRecord(storedOn: connection)
        var ca = try CARecord(storedOn: connection)
        let seed = randomID()
        try parent.recordAsParent(at: keys.revision, on: connection)
        try meta.set(.timelineSeed, to: seed)
        // Nothing was restored or cloned, so the backup settings stay in force.
        if config.generation > 0 {
            try config.continued(by: StoreTimeline.id(ofIncarnation: seed)).write(on: connection)
        }
        // For the same reason, the list of keys stays complete.
        if !ca.isEmpty {
            ca.timeline = StoreTimeline.id(ofIncarnation: seed)
            try meta.set(.managedCA, to: ca.encoded())
        }
        standby.timelineIndex = batch.logIndex.rawValue
    }
}
