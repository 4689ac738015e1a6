// Method.swift: the RPC methods that this server implements.
// Belongs here: names and kinds. Never here: handlers (RequestRouter.swift).
// Source: the services in etcd's rpc.proto, v3lock.proto and v3election.proto, and gRPC's health.proto.

package import Calls

/// An RPC method; the raw value is its index in Transport's routing table.
package enum Method: Int, CaseIterable, Sendable {
    case range, put, deleteRange, txn, compact
    case watch
    case leaseGrant, leaseRevoke, leaseKeepAlive, leaseTimeToLive, leaseLeases
    case memberList, memberAdd, memberRemove, memberUpdate, memberPromote
    case alarm, status, defragment, hash, hashKV, snapshot, moveLeader
    case authEnable, authDisable, authStatus, authenticate
    case userAdd, userGet, userList, userDelete, userChangePassword, userGrantRole, userRevokeRole
    case roleAdd, roleGet, roleList, roleDelete, roleGrantPermission, roleRevokePermission
    case healthCheck, healthWatch, healthList
    case rangeStream, downgrade
    case lock, unlock
    case campaign, proclaim, leader, observe, resign
    case query, format, report, changes, archive, scale, bundle, standby, quota, ca, config

    /// The HTTP/2 `:path` of the method.
    package var path: String {
        switch self {
        case .range: "/etcdserverpb.KV/Range"
        case .put: "/etcdserverpb.KV/Put"
        case .deleteRange: "/etcdserverpb.KV/DeleteRange"
        case .txn: "/etcdserverpb.KV/Txn"
        case .compact: "/etcdserverpb.KV/Compact"
        case .watch: "/etcdserverpb.Watch/Watch"
        case .leaseGrant: "/etcdserverpb.Lease/LeaseGrant"
        case .leaseRevoke: "/etcdserverpb.Lease/LeaseRevoke"
        case .leaseKeepAlive: "/etcdserverpb.Lease/LeaseKeepAlive"
        case .leaseTimeToLive: "/etcdserverpb.Lease/LeaseTimeToLive"
        case .leaseLeases: "/etcdserverpb.Lease/LeaseLeases"
        case .memberList: "/etcdserverpb.Cluster/MemberList"
        case .memberAdd: "/etcdserverpb.Cluster/MemberAdd"
        case .memberRemove: "/etcdserverpb.Cluster/MemberRemove"
        case .memberUpdate: "/etcdserverpb.Cluster/MemberUpdate"
        case .memberPromote: "/etcdserverpb.Cluster/MemberPromote"
        case .alarm: "/etcdserverpb.Maintenance/Alarm"
        case .status: "/etcdserverpb.Maintenance/Status"
        case .defragment: "/etcdserverpb.Maintenance/Defragment"
        case .hash: "/etcdserverpb.Maintenance/Hash"
        case .hashKV: "/etcdserverpb.Maintenance/HashKV"
        case .snapshot: "/etcdserverpb.Maintenance/Snapshot"
        case .moveLeader: "/etcdserverpb.Maintenance/MoveLeader"
        case .authEnable: "/etcdserverpb.Auth/AuthEnable"
        case .authDisable: "/etcdserverpb.Auth/AuthDisable"
        case .authStatus: "/etcdserverpb.Auth/AuthStatus"
        case .authenticate: "/etcdserverpb.Auth/Authenticate"
        case .userAdd: "/etcdserverpb.Auth/UserAdd"
        case .userGet: "/etcdserverpb.Auth/UserGet"
        case .userList: "/etcdserverpb.Auth/UserList"
        case .userDelete: "/etcdserverpb.Auth/UserDelete"
        case .userChangePassword: "/etcdserverpb.Auth/UserChangePassword"
        case .userGrantRole: "/etcdserverpb.Auth/UserGrantRole"
        case .userRevokeRole: "/etcdserverpb.Auth/UserRevokeRole"
        case .roleAdd: "/etcdserverpb.Auth/RoleAdd"
        case .roleGet: "/etcdserverpb.Auth/RoleGet"
        case .roleList: "/etcdserverpb.Auth/RoleList"
        case .roleDelete: "/etcdserverpb.Auth/RoleDelete"
        case .roleGrantPermission: "/etcdserverpb.Auth/RoleGrantPermission"
        case .roleRevokePermission: "/etcdserverpb.Auth/RoleRevokePermission"
        case .healthCheck: "/grpc.health.v1.Health/Check"
        case .healthWatch: "/grpc.health.v1.Health/Watch"
        case .healthList: "/grpc.health.v1.Health/List"
        case .rangeStream: "/etcdserverpb.KV/RangeStream"
        case .downgrade: "/etcdserverpb.Maintenance/Downgrade"
        case .lock: "/v3lockpb.Lock/Lock"
        case .unlock: "/v3lockpb.Lock/Unlock"
        case .campaign: "/v3electionpb.Election/Campaign"
        case .proclaim: "/v3electionpb.Election/Proclaim"
        case .leader: "/v3electionpb.Election/Leader"
        case .observe: "/v3electionpb.Election/Observe"
        case .resign: "/v3electionpb.Election/Resign"
        // Martlet's extensions.
        case .query: "/martletpb.SQL/Query"
        case .format: "/martletpb.Storage/Format"
        case .report: "/martletpb.Status/Report"
        case .changes: "/martletpb.History/Changes"
        case .archive: "/martletpb.History/Archive"
        case .scale: "/martletpb.Cluster/Scale"
        case .bundle: "/martletpb.Status/Bundle"
        case .standby: "/martletpb.Cluster/Standby"
        case .quota: "/martletpb.Storage/Quota"
        case .ca: "/martletpb.Cluster/CA"
        case .config: "/martletpb.Cluster/Config"
        }
    }

    package var kind: RPCKind {
        switch self {
        case .watch, .leaseKeepAlive: .bidi
        case .snapshot, .healthWatch, .rangeStream, .observe, .query: .serverStream
        default: .unary
        }
    }

    /// Whether a call stays open until its client closes it, or blocks on other clients.
    package var isLongLived: Bool {
        switch self {
        case .watch, .leaseKeepAlive, .healthWatch, .observe, .lock, .campaign: true
        default: false
        }
    }

    /// Whether `martlet status` or `martlet snapshot save` needs the method on a member that turns clients away.
    private var isDiagnostic: Bool {
        switch self {
        case .authenticate, .status, .snapshot, .memberList, .report, .bundle, .healthCheck: true
        default: false
        }
    }

    /// The size limit for cluster and maintenance requests, which carry no keys or values; nil for all other methods.
    ///
    /// Once parsed, the URLs or version string in such a request can take 40 times their encoded size.
    package var requestBytesMax: Int? {
        switch self {
        case .memberList, .memberAdd, .memberRemove, .memberUpdate, .memberPromote, .alarm, .status,
            .defragment, .hash, .hashKV, .snapshot, .moveLeader, .downgrade, .format, .report,
            .archive, .scale, .bundle, .standby, .quota, .ca:
            64 << 10
        // The credentials for a bucket may include a system's whole CA bundle.
        case .config: 320 << 10
        default: nil
        }
    }

    package static let byPath = Dictionary(uniqueKeysWithValues: allCases.map { ($0.path, $0) })

    /// The routing table for Transport.
    package static var table: [RPCMethod] {
        allCases.map {
            RPCMethod(
                path: $0.path, kind: $0.kind, isLongLived: $0.isLongLived,
                isDiagnostic: $0.isDiagnostic)
        }
    }
}
