// MaintenanceService.swift: the handlers of the Maintenance service.
// Belongs here: short handlers. Never here: long reads (LongReads.swift), what a leader does (Replica).
// Source: Rules.md M1, M5, M7-M10.

internal import Calls
internal import Etcd
internal import Member
internal import Raft
internal import Storage

final class MaintenanceService {
    private let context: ServiceContext
    private let replicaClient: ReplicaClient
    private let auth: LoopAuth
    private let reads: LongReads

    init(
        context: ServiceContext, replicaClient: ReplicaClient, auth: LoopAuth,
        reads: LongReads
    ) {
        self.context = context
        self.replicaClient = replicaClient
        self.auth = auth
        self.reads = reads
    }

    var handlers: [Method: MethodHandler] {
        [
            .alarm: MethodHandler(by: replicaClient) { .alarm($0) }, .status: MethodHandler(status),
            .defragment: MethodHandler(defragment), .hash: MethodHandler(hash),
            .hashKV: MethodHandler(hashKV), .snapshot: MethodHandler(snapshot),
            .moveLeader: MethodHandler(moveLeader), .downgrade: MethodHandler(downgrade),
            .format: MethodHandler(by: replicaClient) { .control(.format($0)) },
            .quota: MethodHandler(by: replicaClient) { .control(.quota($0)) },
            .standby: MethodHandler(by: replicaClient) { (request: StandbyRequest) in
                // A member's action needs no permission, so from a client it counts as a read.
                .control(.standby(request.action.isInternal ? .empty : request))
            },
            .report: MethodHandler(report), .bundle: MethodHandler(bundle),
        ]
    }

    private func report(_ call: any ServiceCall, _ request: ReportRequest) throws(CallFailure) {
        guard let reporter = context.reporter else { throw CallFailure(.notCapable) }
        reporter(request, call.credentials) { [context, replicaClient] message in
            guard call.isOpen else { return }
            guard context.admits(report: message.count, client: call.address) else {
                return replicaClient.end(call, EtcdError.tooManyRequests.status)
            }
            replicaClient.complete(call, message)
        }
    }

    private func bundle(_ call: any ServiceCall) throws(CallFailure) {
        guard let bundle = context.bundle else { throw CallFailure(.notCapable) }
        try reads.pacer.respond(to: call) { bundle() }
    }

    private func status(_ call: any ServiceCall) throws(CallFailure) {
        try reads.pacer.respond(to: call) { [self] () throws(CallFailure) in
            try statusResponse(for: call)
        }
    }

    private func statusResponse(for call: any ServiceCall) throws(CallFailure) -> [UInt8] {
        let (alarms, view) = try context.reading { (reader, view) throws(StorageError) in
            (try AlarmTable(connection: reader.connection).all(), view)
        }
        try auth.check(.status, call, reading: view)
        var response = StatusResponse(header: context.header(revision: view.revision))
        response.version = context.limits.version
        response.dbSize = context.status.published.totalBytes
        response.dbSizeInUse = context.status.published.bytesInUse
        response.leader = context.status.raft.leader?.rawValue ?? 0
        response.raftIndex = context.status.raft.committed.rawValue
        response.raftAppliedIndex = context.status.published.applied.rawValue
        response.raftTerm = context.status.raft.term.rawValue
        response.isLearner = context.status.raft.isLearner
        response.storageVersion = Product.storageVersion
        response.dbSizeQuota = context.quotaBytes ?? 0
        response.downgradeInfo = .empty
        if response.leader == 0 || context.status.appends.isStalled {
            response.errors.append(EtcdError.noLeader.rawValue)
        }
        let own = alarms.map {
            AlarmMember(memberID: $0.member, alarm: AlarmType(rawValue: $0.kind))
        }
        response.errors += (own + context.status.relay.condition.sourceAlarms).map {
            "memberID:\($0.memberID) alarm:\($0.alarm.name) "
        }
        var writer = ProtoWriter()
        writer.statusResponse(response)
        return writer.take()
    }

    /// Responds with a hash of all pages, so it covers the whole database file, not just the keys (Rules.md M7).
    private func hash(_ call: any ServiceCall) throws(CallFailure) {
        let hash = context.status.published.databaseHash
        try auth.check(.hash, call)
        var writer = ProtoWriter()
        writer.hashResponse(
            context.header(revision: context.status.published.revision),
            hash: UInt32(truncatingIfNeeded: hash ^ hash >> 32))
        replicaClient.complete(call, writer.take())
    }

    private func hashKV(_ call: any ServiceCall, _ request: HashKVRequest) throws(CallFailure) {
        try reads.begin(.hash(request), for: call)
    }

    /// Streams the whole database, including every write acknowledged before the call.
    ///
    /// Without a leader it streams the local state, which may be all that can be saved after a loss of quorum.
    private func snapshot(_ call: any ServiceCall, _ request: SnapshotRequest) throws(CallFailure) {
        let format =
            request.wantsSQLite
            ? .sqlite : request.wantsEtcd ? .etcd : context.limits.snapshotFormat
        if request.wantsEtcd { context.status.counts.standbySnapshots.add(1) }
        let read = LongRead(call: call, work: .snapshot(format))
        call.work = .read(read)
        guard context.status.raft.leader != nil else { return try reads.begin(read) }
        try replicaClient.whenLinearizable(call) { [reads] () throws(CallFailure) in
            try reads.begin(read)
        }
    }

    /// Asks the leader to defragment all members' databases, and responds without waiting (Rules.md M5).
    private func defragment(_ call: any ServiceCall) {
        context.environment.submit(
            ReplicaRequest(origin: .nobody, body: .defragment, byteCount: 0))
        guard context.status.relay.condition.hasSourceAlarm(.noSpace) else {
            return replicaClient.complete(call, [])
        }
        let reason =
            "etcdserver: only this standby is defragmented: its source has a NOSPACE alarm, so defragment the "
            + "source's members, and disarm it there"
        replicaClient.end(call, RPCStatus(.failedPrecondition, reason))
    }

    /// Transfers leadership, and responds once the target is the leader (Rules.md M9).
    private func moveLeader(
        _ call: any ServiceCall, _ request: MoveLeaderRequest
    ) throws(CallFailure) {
        guard context.status.raft.leader == context.identity.member else {
            throw CallFailure(.notLeader)
        }
        try replicaClient.submit(call, .moveLeader(to: MemberID(request.targetID)), 0)
    }

    /// Refuses every downgrade target, because etcd cannot read Martlet's data (Rules.md M10).
    private func downgrade(
        _ call: any ServiceCall, _ request: DowngradeRequest
    ) throws(CallFailure) {
        switch request.action {
        case .validate, .enable:
            let numbers = request.version.split(separator: ".", omittingEmptySubsequences: false)
            let isVersion =
                (2...3).contains(numbers.count)
                && numbers.allSatisfy { !$0.isEmpty && UInt32($0) != nil }
            throw CallFailure(isVersion ? .invalidDowngradeVersion : .wrongDowngradeVersionFormat)
        case .cancel:
            // Report success although there is no downgrade to cancel, as etcd 3.6 does (it only logs the fact).
            var writer = ProtoWriter()
            writer.downgradeResponse(
                context.header(revision: context.status.published.revision),
                version: Product.clusterVersion)
            replicaClient.complete(call, writer.take())
        default: throw CallFailure(.unknownMethod)
        }
    }
}
