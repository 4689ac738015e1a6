// JSONMessageTests.swift: messages from their wire form into JSON and back, for every message there is.
// Source: protobuf's JSON mapping with etcd's options; shapes as 3.5.16 shows them.

import Testing

@testable import Etcd
@testable import EtcdTestSupport

@Suite("JSON of messages")
struct JSONMessageTests {
    private let table = DescriptorTable.etcd

    private func json(_ bytes: [UInt8], _ name: String) throws(WireError) -> String {
        var text: [UInt8] = []
        try MessageToJSON.convert(bytes, table.message(name), into: &text)
        return String(decoding: text, as: UTF8.self)
    }

    @Test("a range response looks as etcd's does")
    func rangeResponse() throws {
        var writer = ProtoWriter()
        writer.beginRangeResponse(
            ResponseHeader(clusterID: .max, memberID: 7, revision: 3, raftTerm: 2))
        for (key, lease): (String, Int64) in [("foo", 0), ("fop", -1)] {
            Array(key.utf8).withUnsafeBytes { bytes in
                writer.appendRangeKV(
                    KeyValueView(
                        key: bytes, createRevision: 2, modRevision: 3, version: 1, value: bytes,
                        lease: lease))
            }
        }
        writer.endRangeResponse(more: true, count: 9)

        #expect(
            try json(writer.take(), "RangeResponse") == """
                {"header":{"cluster_id":"18446744073709551615","member_id":"7","revision":"3",\
                "raft_term":"2"},"kvs":[{"key":"Zm9v","create_revision":"2","mod_revision":"3",\
                "version":"1","value":"Zm9v"},{"key":"Zm9w","create_revision":"2",\
                "mod_revision":"3","version":"1","value":"Zm9w","lease":"-1"}],"more":true,\
                "count":"9"}
                """)
    }

    @Test("enums by name, those without one by number; 32 bits plain; empty messages shown")
    func scalars() throws {
        var alarm = ProtoWriter()
        alarm.alarmResponse(
            .empty,
            alarms: [
                AlarmMember(memberID: 1, alarm: .noSpace),
                AlarmMember(memberID: 2, alarm: AlarmType(rawValue: 99)),
                AlarmMember(memberID: 3, alarm: AlarmType(rawValue: -1)),
            ])
        #expect(
            try json(alarm.take(), "AlarmResponse") == """
                {"header":{},"alarms":[{"memberID":"1","alarm":"NOSPACE"},{"memberID":"2",\
                "alarm":99},{"memberID":"3","alarm":-1}]}
                """)
        var hash = ProtoWriter()
        hash.hashKVResponse(.empty, hash: .max, compactRevision: -1, hashRevision: 0)
        #expect(
            try json(hash.take(), "HashKVResponse")
                == #"{"header":{},"hash":4294967295,"compact_revision":"-1"}"#)
        #expect(try json([], "DefragmentResponse") == "{}")
    }

    @Test("strings are escaped only where required")
    func texts() throws {
        var writer = ProtoWriter()
        var head = WatchResponseHead(header: .empty, watchID: -1)
        head.cancelReason = "a\"b\\c\n\u{1}<\u{20ac}"
        writer.beginWatchResponse(head)
        #expect(
            try json(writer.take(), "WatchResponse")
                == #"{"header":{},"watch_id":"-1","cancel_reason":"a\"b\\c\n\u0001<€"}"#)
    }

    @Test("requests round-trip, through JSON")
    func requestsRoundTrip() throws {
        var random = WireRandom(seed: 2026)
        for _ in 0..<300 {
            try roundTrip(random.rangeRequest(), "RangeRequest")
            try roundTrip(random.putRequest(), "PutRequest")
            try roundTrip(random.deleteRangeRequest(), "DeleteRangeRequest")
            try roundTrip(random.txnRequest(), "TxnRequest")
            try roundTrip(random.watchRequest(), "WatchRequest")
            try roundTrip(
                LeaseGrantRequest(ttl: random.int64(), id: random.int64()), "LeaseGrantRequest")
            try roundTrip(
                CampaignRequest(
                    name: random.bytes(), lease: random.int64(), value: random.bytes()),
                "CampaignRequest")
            let key = LeaderKey(
                name: random.bytes(), key: random.bytes(), revision: random.int64(),
                lease: random.int64())
            try roundTrip(
                ProclaimRequest(leader: random.bool() ? key : nil, value: random.bytes()),
                "ProclaimRequest")
        }
    }

    private func roundTrip<Message: WireMessage>(_ message: Message, _ name: String) throws {
        let text = try json(message.encoded(), name)
        let bytes = try MessageFromJSON.single(Array(text.utf8), table.message(name))
        #expect(try Message(decoding: bytes) == message, "\(text)")
    }

    @Test("every message in the table round-trips exactly, also in chunks")
    func everyMessage() throws {
        var random = WireRandom(seed: 7)
        for (place, message) in table.messages.enumerated() {
            for _ in 0..<30 {
                let wire = randomBytes(place, depth: 3, &random)
                var text: [UInt8] = []
                try MessageToJSON.convert(wire, place, into: &text)
                let again = try MessageFromJSON.single(text, place)
                #expect(again == wire, "\(message.name): \(String(decoding: text, as: UTF8.self))")
                #expect(transcodeAny(text, selector: UInt8(place)))

                var writer = MessageToJSON(place)
                var pieces: [UInt8] = []
                var rest = wire[...]
                while !rest.isEmpty {
                    let count = Int(random.next() % UInt64(rest.count)) + 1
                    try writer.add(Array(rest.prefix(count)), to: &pieces)
                    rest = rest.dropFirst(count)
                }
                if wire.isEmpty { try writer.add([], to: &pieces) }
                try writer.finish(&pieces)
                #expect(pieces == text, "\(message.name)")
            }
        }
    }

    /// A message as this server's writers would send it: fields in order, no defaults.
    private func randomBytes(_ place: Int, depth: Int, _ random: inout WireRandom) -> [UInt8] {
        var writer = ProtoWriter()
        var choices: Set<String> = []
        for field in table.messages[place].fields where random.bool() {
            if let choice = field.oneof, !choices.insert(choice).inserted { continue }
            let count = field.isRepeated ? Int(random.next() % 3) : 1
            for _ in 0..<count {
                let number = random.int64()
                switch field.type {
                case .int64, .uint64: writer.int64(field.number, number == 0 ? 1 : number)
                case .uint32:
                    writer.uint64(field.number, UInt64(UInt32(truncatingIfNeeded: number) | 1))
                case .int32, .enumeration:
                    writer.int32(field.number, Int32(truncatingIfNeeded: number) | 1)
                case .bool: writer.bool(field.number, true)
                case .bytes: writer.bytes(field.number, Bytes(random.array(upTo: 20) + [1]))
                case .string: writer.string(field.number, random.text() + "x")
                case .message(let inner):
                    let bytes = depth == 0 ? [] : randomBytes(inner, depth: depth - 1, &random)
                    writer.bytes(field.number, Bytes(bytes), keepsDefault: true)
                }
            }
        }
        return writer.take()
    }

    @Test("bytes that no writer here sends are an error, not wrong JSON")
    func disordered() {
        var writer = ProtoWriter()
        writer.int64(4, 1)
        writer.bool(3, true)
        writer.int64(4, 2)
        let bytes = writer.take()
        #expect(throws: WireError.outOfOrder(field: 4)) { try json(bytes, "RangeResponse") }
        #expect(throws: WireError.self) { try json([0x0a, 0x05, 0x01], "RangeResponse") }
        #expect(throws: WireError.self) { try json([0x0b], "RangeResponse") }
        #expect(throws: WireError.self) {
            try json([UInt8](repeating: 0xff, count: 11), "RangeResponse")
        }
    }

    @Test("random bytes, and bodies with random corruption, never trap")
    func corruption() throws {
        var random = WireRandom(seed: 99)
        for _ in 0..<3_000 {
            let place = Int(random.next() % UInt64(table.messages.count))
            _ = transcodeAny(random.array(upTo: 60), selector: UInt8(place))
            var text: [UInt8] = []
            try MessageToJSON.convert(
                randomBytes(place, depth: 2, &random), place, into: &text)
            for _ in 0..<3 {
                let at = Int(random.next() % UInt64(text.count))
                text[at] = UInt8(truncatingIfNeeded: random.next())
            }
            _ = transcodeAny(text, selector: UInt8(place))
            var ignored: [UInt8] = []
            let garbage = random.array(upTo: 40)
            #expect(throws: Never.self) {
                do { try MessageToJSON.convert(garbage, place, into: &ignored) } catch {}
            }
        }
    }

    /// Each path after `/v3/` and its method, as etcd's interface has them.
    private static let served = """
        kv/range /etcdserverpb.KV/Range
        kv/put /etcdserverpb.KV/Put
        kv/deleterange /etcdserverpb.KV/DeleteRange
        kv/txn /etcdserverpb.KV/Txn
        kv/compaction /etcdserverpb.KV/Compact
        watch /etcdserverpb.Watch/Watch
        lease/grant /etcdserverpb.Lease/LeaseGrant
        lease/revoke /etcdserverpb.Lease/LeaseRevoke
        kv/lease/revoke /etcdserverpb.Lease/LeaseRevoke
        lease/keepalive /etcdserverpb.Lease/LeaseKeepAlive
        lease/timetolive /etcdserverpb.Lease/LeaseTimeToLive
        kv/lease/timetolive /etcdserverpb.Lease/LeaseTimeToLive
        lease/leases /etcdserverpb.Lease/LeaseLeases
        kv/lease/leases /etcdserverpb.Lease/LeaseLeases
        cluster/member/add /etcdserverpb.Cluster/MemberAdd
        cluster/member/remove /etcdserverpb.Cluster/MemberRemove
        cluster/member/update /etcdserverpb.Cluster/MemberUpdate
        cluster/member/list /etcdserverpb.Cluster/MemberList
        cluster/member/promote /etcdserverpb.Cluster/MemberPromote
        maintenance/alarm /etcdserverpb.Maintenance/Alarm
        maintenance/status /etcdserverpb.Maintenance/Status
        maintenance/defragment /etcdserverpb.Maintenance/Defragment
        maintenance/hash /etcdserverpb.Maintenance/Hash
        maintenance/hashkv /etcdserverpb.Maintenance/HashKV
        maintenance/snapshot /etcdserverpb.Maintenance/Snapshot
        maintenance/transfer-leadership /etcdserverpb.Maintenance/MoveLeader
        maintenance/downgrade /etcdserverpb.Maintenance/Downgrade
        auth/enable /etcdserverpb.Auth/AuthEnable
        auth/disable /etcdserverpb.Auth/AuthDisable
        auth/status /etcdserverpb.Auth/AuthStatus
        auth/authenticate /etcdserverpb.Auth/Authenticate
        auth/user/add /etcdserverpb.Auth/UserAdd
        auth/user/get /etcdserverpb.Auth/UserGet
        auth/user/list /etcdserverpb.Auth/UserList
        auth/user/delete /etcdserverpb.Auth/UserDelete
        auth/user/changepw /etcdserverpb.Auth/UserChangePassword
        auth/user/grant /etcdserverpb.Auth/UserGrantRole
        auth/user/revoke /etcdserverpb.Auth/UserRevokeRole
        auth/role/add /etcdserverpb.Auth/RoleAdd
        auth/role/get /etcdserverpb.Auth/RoleGet
        auth/role/list /etcdserverpb.Auth/RoleList
        auth/role/delete /etcdserverpb.Auth/RoleDelete
        auth/role/grant /etcdserverpb.Auth/RoleGrantPermission
        auth/role/revoke /etcdserverpb.Auth/RoleRevokePermission
        lock/lock /v3lockpb.Lock/Lock
        lock/unlock /v3lockpb.Lock/Unlock
        election/campaign /v3electionpb.Election/Campaign
        election/proclaim /v3electionpb.Election/Proclaim
        election/leader /v3electionpb.Election/Leader
        election/observe /v3electionpb.Election/Observe
        election/resign /v3electionpb.Election/Resign
        """

    @Test("every path leads to its method, and those of this version are all known")
    func routes() {
        let served = Self.served.split(separator: "\n")
        #expect(served.count == 51 && GatewayRoutes.all.count == 51)
        for line in served {
            let words = line.split(separator: " ").map(String.init)
            #expect(GatewayRoutes.route("/v3/" + words[0])?.path == words[1])
        }
        let paths = Set(GatewayRoutes.all.values.map(\.path))
        #expect(paths.count == 48)
        for method in Method.allCases {
            let isServed = paths.contains(method.path)
            let isRPCOnly =
                [
                    .rangeStream, .query, .format, .report, .changes, .archive, .scale, .bundle,
                    .standby, .quota, .ca, .config,
                ]
                .contains(method)
                || method.path.hasPrefix("/grpc.health.v1.Health/")
            #expect(isServed != isRPCOnly, "\(method)")
        }
        #expect(GatewayRoutes.route("/v3beta/kv/put")?.path == Method.put.path)
        #expect(GatewayRoutes.route("/v3/kv/put/") == nil)
        #expect(GatewayRoutes.route("/v3alpha/kv/put") == nil)
        #expect(!GatewayRoutes.owns("/v3alpha/kv/put") && GatewayRoutes.owns("/v3/nothing"))
    }
}
