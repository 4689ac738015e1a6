// MaintenanceResponses.swift: the responses of the Maintenance and the gRPC health service.
// Belongs here: fields and their order. Never here: where the values come from.
// Source: etcd rpc.proto; gRPC's health.proto. Defragment and MoveLeader have empty responses (rule G4).

/// The state of one member (etcd rpc.proto, StatusResponse of 3.6).
package struct StatusResponse: Hashable, Sendable {
    package var header: ResponseHeader
    package var version = ""
    /// The size of the database in bytes, including free pages.
    package var dbSize: Int64 = 0
    /// The leader's member ID; 0 if no leader is known.
    package var leader: UInt64 = 0
    package var raftIndex: UInt64 = 0
    package var raftTerm: UInt64 = 0
    package var raftAppliedIndex: UInt64 = 0
    /// Includes a line for each alarm, in protobuf's text format: "memberID:1 alarm:CORRUPT".
    package var errors: [String] = []
    package var dbSizeInUse: Int64 = 0
    package var isLearner = false
    package var storageVersion = ""
    /// 0 before etcd 3.6.
    package var dbSizeQuota: Int64 = 0
    package var downgradeInfo: DowngradeInfo?

    /// The state of a downgrade (etcd rpc.proto, DowngradeInfo).
    package struct DowngradeInfo: Hashable, Sendable {
        package var enabled = false
        package var targetVersion = ""

        /// No downgrade is in progress.
        package static var empty: Self { Self() }
    }
}

extension StatusResponse {
    package init(header: ResponseHeader) {
        self.header = header
    }
}

/// One alarm of one member (etcd rpc.proto, AlarmMember).
package struct AlarmMember: Hashable, Sendable {
    package var memberID: UInt64
    package var alarm: AlarmType

    package init(memberID: UInt64, alarm: AlarmType) {
        self.memberID = memberID
        self.alarm = alarm
    }
}

/// The health of a service (grpc health.proto, ServingStatus).
package enum ServingStatus: Int32, Sendable {
    case unknown = 0
    case serving = 1
    case notServing = 2
    case serviceUnknown = 3
}

extension ProtoWriter {
    package mutating func statusResponse(_ status: StatusResponse) {
        header(status.header)
        string(2, status.version)
        int64(3, status.dbSize)
        uint64(4, status.leader)
        uint64(5, status.raftIndex)
        uint64(6, status.raftTerm)
        uint64(7, status.raftAppliedIndex)
        for error in status.errors { string(8, error, keepsDefault: true) }
        int64(9, status.dbSizeInUse)
        bool(10, status.isLearner)
        string(11, status.storageVersion)
        int64(12, status.dbSizeQuota)
        if let info = status.downgradeInfo {
            let open = openMessage(13)
            bool(1, info.enabled)
            string(2, info.targetVersion)
            close(open)
        }
    }

    package mutating func alarmResponse(_ header: ResponseHeader, alarms: [AlarmMember]) {
        self.header(header)
        for member in alarms {
            let open = openMessage(2)
            uint64(1, member.memberID)
            int32(2, member.alarm.rawValue)
            close(open)
        }
    }

    package mutating func hashResponse(_ header: ResponseHeader, hash: UInt32) {
        self.header(header)
        uint64(2, UInt64(hash))
    }

    package mutating func hashKVResponse(
        _ header: ResponseHeader, hash: UInt32, compactRevision: Int64, hashRevision: Int64
    ) {
        self.header(header)
        uint64(2, UInt64(hash))
        int64(3, compactRevision)
        int64(4, hashRevision)
    }

    /// Writes one chunk of the snapshot stream, which has no header (rule G4).
    package mutating func snapshotResponse(
        remainingBytes: UInt64, blob: UnsafeRawBufferPointer, version: String
    ) {
        uint64(2, remainingBytes)
        bytes(3, blob)
        string(4, version)
    }

    package mutating func downgradeResponse(_ header: ResponseHeader, version: String) {
        self.header(header)
        string(2, version)
    }

    package mutating func healthCheckResponse(_ status: ServingStatus) {
        int32(1, status.rawValue)
    }

    /// Writes a HealthListResponse; protobuf encodes its map as repeated key-value pairs.
    package mutating func healthListResponse(_ statuses: [(service: String, status: ServingStatus)])
    {
        for (service, status) in statuses {
            let entry = openMessage(1)
            string(1, service, keepsDefault: true)
            let value = openMessage(2)
            healthCheckResponse(status)
            close(value)
            close(entry)
        }
    }
}
