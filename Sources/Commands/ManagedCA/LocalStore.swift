// LocalStore.swift: the store that a host has before it becomes a member of a cluster with a managed CA.
// Belongs here: finding out what is in it, and creating an empty one. Never here: deleting anything.

internal import Etcd
internal import Member
internal import Offline
internal import Settings
internal import Storage

struct LocalStore {
    let hasKeys: Bool
    let memberCount: Int
    /// Whether it has no history, users, leases, v2 keys or settings; unknown, and false, while its member runs.
    private(set) var isUnused = false
    /// The pins of the CAs in its record; unknown, and empty, while its member runs.
    private(set) var cas: [String] = []

    /// Reads the data directory, or asks the member that has locked it; nil if there is no store.
    init?(of member: LocalMember, _ configuration: Configuration) throws(CommandError) {
        let path = member.path(configuration.dataDirectory)
        guard try StoppedStore.exists(in: path) else { return nil }
        do throws(CommandError) {
            let store = try StoppedStore(path, writes: false, logFolder: configuration.logFolder)
            _ = try store.applyUncommitted()
            let isBlank = try store.read(Self.isBlank)
            (hasKeys, memberCount, cas) = try store.read { (connection) throws(StorageError) in
                var firstKey: UInt8 = 0
                let keys = try withUnsafeBytes(of: &firstKey) { (first) throws(StorageError) in
                    try KeyReader(connection: connection).countLive(
                        from: first, to: .unbounded, limit: .max
                    ).count
                }
                // The tables of API v2 exist only once it has been used.
                let hasV2 = try KeyReader(connection: connection).tree.exist()
                return (
                    keys > 0 || hasV2, try MemberTable(connection: connection).all().count,
                    try CARecord(storedOn: connection).authorities.map(\.pin)
                )
            }
            let revision = store.opened.pages.tipState.header.revision
            isUnused =
                isBlank && !hasKeys && memberCount <= 1 && revision <= 1
        } catch .store(.disk(.locked), _) {
            (hasKeys, memberCount) = try Self.ask(member, about: path)
        }
    }

    private static func isBlank(_ connection: Connection) throws(StorageError) -> Bool {
        var leaseCount = 0
        try LeaseTable(connection: connection).forEach { _ in leaseCount += 1 }
        let users = try AuthState.read(on: connection)
        let settings = try ConfigRecord(storedOn: connection).allValues
        let rules = try MetaTable(connection: connection).bytes(.quotaRules)
        return leaseCount == 0 && users.revision <= 1 && settings.isEmpty && rules == nil
    }

    private static func ask(_ member: LocalMember, about path: String) throws(CommandError) -> (
        Bool, Int
    ) {
        let client = ClusterClient(EndpointFlags(local: member), awaitsRecovery: false)
        do throws(CommandError) {
            let keys: ReceivedRangeResponse = try client.call(
                .range,
                RangeRequest.with {
                    $0.key = [0]
                    $0.rangeEnd = [0]
                    $0.countOnly = true
                }
            )
            let list: BootstrapResponse = try client.call(.memberList, MemberListRequest.empty)
            return (keys.count > 0, list.members.count)
        } catch {
            throw .refused(
                "the member that uses \(path) cannot be asked about its data, so stop it first: \(error)"
            )
        }
    }

    /// Makes a directory the store of a new cluster whose only initial member is this one.
    static func bootstrap(_ plan: MemberPlan, in path: String, token: String) throws(CommandError) {
        let directory = try DataLayout(path).open(logFolder: nil, on: PosixDisk())
        let id = ClusterIdentity.memberID(peerURLs: [plan.peer], token: token)
        let row = MemberRow(
            id: id, name: plan.name, peerURLs: [plan.peer.description], clientURLs: [], role: .voter
        )
        let identity = Identity(clusterID: ClusterIdentity.clusterID(memberIDs: [id]), memberID: id)
        try withStorageErrors(in: path) { () throws(StorageError) in
            try directory.setIdentity(StoredIdentity(identity, initialMembers: [row]))
        }
    }
}
