// StalePermissionTests.swift: calls that arrive before their member has applied a change of permissions.
// Belongs here: every method, and watches of both APIs. Never here: what each permission allows (AuthTests.swift).

import Testing

@testable import Calls
@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Services
@testable import V2Store

@Suite struct StalePermissionTests {
    private static let root = Principal.user(Caller(name: AuthState.root, revision: .max))
    private static let secret = Array("TOPSECRET".utf8)

    /// A member that needs a read index for linearizable reads, as a follower does.
    private func follower() throws -> GuardedRig {
        let rig = try GuardedRig()
        let options = UserAddOptions(noPassword: true)
        rig.call(.userAdd, AuthUserAddRequest(name: "root", options: options).encoded())
        rig.call(.userGrantRole, AuthUserRoleRequest(user: "root", role: "root").encoded())
        rig.rig.status.raft.leadsAsSoleVoter = false
        return rig
    }

    /// Applies requests before all that the event loop has submitted, and then lets the loop continue.
    private func catchUp(_ rig: GuardedRig, with bodies: ReplicaRequest.Body...) {
        for body in bodies {
            rig.rig.send(body, by: Self.root)
            rig.rig.settle()
        }
        rig.run()
    }

    private func enableAuthAndWriteSecret(_ rig: GuardedRig) {
        catchUp(rig, with: .auth(.enable), .put(PutRequest(key: "k", value: "TOPSECRET")))
    }

    private static func field(_ number: UInt8, _ bytes: some Sequence<UInt8>) -> [UInt8] {
        [number << 3 | 2, UInt8(Array(bytes).count)] + bytes
    }

    /// A valid request of a method; linearizable where there is a choice.
    private static func request(_ method: Method) -> [UInt8] {
        let key = field(1, "k".utf8)
        return switch method {
        case .range, .rangeStream, .put, .deleteRange, .lock, .unlock, .campaign, .leader, .observe,
            .changes:
            key
        case .txn: field(2, field(1, key))
        case .watch: field(1, key)
        case .proclaim, .resign: field(1, key + field(2, "k".utf8))
        case .memberList: [8, 1]
        case .memberAdd: field(1, "http://a:1".utf8)
        case .memberUpdate: field(2, "http://a:1".utf8)
        case .query: field(1, "SELECT value FROM keys".utf8)
        default: []
        }
    }

    @Test("only methods that read nothing of the store are checked on arrival alone")
    func arrivalOnly() {
        let methods = Method.allCases.filter {
            $0.access.stage == .onArrival && $0.access.requirement != .nothing
        }
        #expect(methods == [.defragment, .moveLeader, .downgrade, .report, .bundle])
    }

    @Test(
        "an anonymous call that waits while auth is enabled is refused", arguments: Method.allCases)
    func everyMethod(method: Method) throws {
        let rig = try follower()
        let call = FakeCall()
        rig.begin(call, method, Self.request(method))
        let waited = call.isOpen
        enableAuthAndWriteSecret(rig)
        #expect(!call.messages.contains { $0.contains(Self.secret) })
        switch method {
        case .status, .hash, .hashKV, .defragment, .downgrade, .report, .bundle, .config,
            .healthCheck,
            .healthList:
            #expect(!waited, "it responds from the state that it was checked on")
        case .authStatus, .authenticate, .healthWatch:
            #expect(method.access.requirement == .nothing)
        case .moveLeader: #expect(call.status == EtcdError.badLeaderTransferee.status)
        case .watch: #expect(call.status?.code == .unavailable)
        case .ca: #expect(!waited && call.status?.code == .failedPrecondition)
        default: #expect(call.status?.message == EtcdError.userNameEmpty.rawValue)
        }
    }

    @Test("W20: a watch that a read index has confirmed is not checked again")
    func confirmedWatch() throws {
        let rig = try follower()
        let call = rig.call(.watch, Self.request(.watch))
        enableAuthAndWriteSecret(rig)
        #expect(call.isOpen)
        #expect(call.messages.contains { $0.contains(Self.secret) })
    }

    @Test("an unconfirmed watch continues if the new permissions allow it")
    func permittedWatch() throws {
        let rig = try follower()
        let call = FakeCall()
        call.credentials = Credentials(formerUser: "root")
        rig.begin(call, .watch, Self.request(.watch))
        enableAuthAndWriteSecret(rig)
        #expect(call.isOpen)
        #expect(call.messages.contains { $0.contains(Self.secret) })
    }

    @Test(
        "API v2: a watch ends if a lagging member finds that its users forbid it",
        arguments: [false, true])
    func v2Watch(isConfirmed: Bool) throws {
        let rig = try GuardedRig()
        let nobody = V2Client(credentials: Credentials(), load: nil)
        for (account, json) in [
            (V2Account.user("root"), #"{"user":"root","password":"r"}"#),
            (.role("guest"), #"{"role":"guest"}"#),
        ] {
            _ = rig.router.changeV2(account, Array(json.utf8), by: nobody) { _ in }
            rig.run()
        }
        rig.rig.status.raft.leadsAsSoleVoter = false
        let path = V2Path(.keys, text: "/k".utf8)
        var events = 0
        var ends = 0
        let refusal = try rig.router.v2.begin(
            V2WatchFilter(path, isRecursive: false),
            V2AccessRequirement(path, endsWithSlash: false, isWriting: false, isRecursive: false),
            by: nobody,
            from: 0, isStream: true, begin: { _, _ in },
            send: { _ in
                events += 1
                return true
            }, end: { ends += 1 })
        #expect(refusal == nil)
        if isConfirmed { rig.run() }
        var write = V2Command(.put, path: path)
        write.login = V2Login(name: Array("root".utf8), hash: [])
        catchUp(rig, with: .v2(V2Command(.put, account: .authEnabled)), .v2(write))
        #expect((events, ends) == (isConfirmed ? (1, 0) : (0, 1)))
    }
}
