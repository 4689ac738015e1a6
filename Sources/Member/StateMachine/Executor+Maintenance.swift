// Executor+Maintenance.swift: compaction and alarms.
// Belongs here: what goes through the log. Never here: the pace of compaction (BackgroundWork.swift).
// Source: Rules.md C1-C5, M2-M4.

internal import Etcd
internal import Raft
internal import Storage

extension Executor {
    /// The compacted revision; -1 on a store never compacted (C2).
    var compacted: Int64 { compaction.revision }

    /// Returns whether a compaction has begun since the last call.
    func takeNewCompaction() -> Bool { compaction.takeNew() }

    func compact(_ request: CompactionRequest) throws(RequestFailure) -> [UInt8] {
        try refuseIfCorrupt()
        guard request.revision > compacted else { throw .refused(.compacted) }
        guard request.revision <= keys.revision else { throw .refused(.futureRevision) }
        try beginCompaction(at: request.revision)
        var writer = ProtoWriter()
        writer.headerOnlyResponse(header(revision: keys.revision))
        return writer.take()
    }

    /// Advances the compacted revision; the obsolete rows are removed later, in steps.
    func beginCompaction(at revision: Int64) throws(RequestFailure) {
        #if SIMULATION
            let revision =
                ServerBug.compactsOneMore.isPlanted && revision < keys.revision
                ? revision + 1 : revision
        #endif
        try endOrphanedRollback()
        compaction.begin(at: revision)
        try storing { () throws(StorageError) in try compactor.begin(at: revision) }
    }

    /// Raises CORRUPT for this member (M4); `isCorrupt` says what that blocks.
    func raiseCorrupt() throws(RequestFailure) {
        let row = AlarmRow(member: identity.member.rawValue, kind: AlarmType.corrupt.rawValue)
        try storing { () throws(StorageError) in try alarmRegistry.raise(row) }
    }

    /// The alarms of a standby's source, which fail relayed requests as its own would.
    private var sourceAlarms: [AlarmRow] {
        guard standby.relays, let relay else { return [] }
        return relay.condition.sourceAlarms.map {
            AlarmRow(member: $0.memberID, kind: $0.alarm.rawValue)
        }
    }

    func alarm(_ request: AlarmRequest) throws(RequestFailure) -> [UInt8] {
        var shown: [AlarmRow] = []
        let row = AlarmRow(member: request.memberID, kind: request.alarm.rawValue)
        switch request.action {
        case .get:
            shown = (alarms + sourceAlarms).filter {
                request.alarm == .none || $0.kind == request.alarm.rawValue
            }
        case .activate:
            if request.alarm != .none {
                guard alarms.count < ReplicaLimits.alarmsMax || alarms.contains(row) else {
                    throw .refused(.tooManyRequests)
                }
                try storing { () throws(StorageError) in
                    if request.alarm == .noSpace {
                        try alarmRegistry.forgetNoSpaceCauses(of: MemberID(request.memberID))
                    }
                    try alarmRegistry.raise(row)
                }
                shown = [row]
            }
        case .deactivate:
            guard alarms.contains(row) || !sourceAlarms.contains(row) else {
                throw .refused(.sourceAlarm)
            }
            if alarms.contains(row) {
                try storing { () throws(StorageError) in
                    if request.alarm == .noSpace {
                        try alarmRegistry.forgetNoSpaceCauses(of: MemberID(request.memberID))
                    }
                    try alarmRegistry.clear(row)
                }
                shown = [row]
            }
        default: break
        }
        var writer = ProtoWriter()
        writer.alarmResponse(
            header(revision: keys.revision),
            alarms: shown.map {
                AlarmMember(memberID: $0.member, alarm: AlarmType(rawValue: $0.kind))
            })
        return writer.take()
    }
}
