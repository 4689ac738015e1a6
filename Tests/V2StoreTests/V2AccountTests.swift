// V2AccountTests.swift: the users of API v2 as a leader meets them.
// Belongs here: what no single client can see. Never here: responses that one can compare with etcd's
// (Tests/Conformance/test_v2_users.py).

import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import V2Store

@Suite struct V2AccountTests {
    private let rig: ExecutorRig
    private static let root = V2Login(name: Array("root".utf8), hash: Array("hash".utf8))

    /// Checks are on, and guests have nothing.
    init() throws {
        rig = try ExecutorRig()
        _ = try change(.user("root"), #"{"user":"root","password":"hash"}"#, by: nil)
        _ = try change(.role("guest"), #"{"role":"guest"}"#, by: nil)
        _ = try change(.authEnabled, "", by: nil)
    }

    private func change(
        _ account: V2Account, _ json: String, by login: V2Login?
    ) throws -> V2Response {
        var command = V2Command(.put, account: account)
        command.value = Bytes(Array(json.utf8))
        command.login = login
        return try V2Response(decoding: rig.run(.v2(command)))
    }

    private func put(by login: V2Login?) throws -> V2Response {
        var command = V2Command(.put, path: V2Path(.keys, text: "/a".utf8))
        command.login = login
        return try V2Response(decoding: rig.run(.v2(command)))
    }

    @Test("users of v2: a cached check is valid only while the password is unchanged")
    func password() throws {
        #expect(try put(by: Self.root).error == nil)
        #expect(
            try change(.user("root"), #"{"user":"root","password":"new"}"#, by: Self.root).refusal
                == nil)
        #expect(try put(by: Self.root).error?.code == .unauthorized)
        #expect(
            try change(.user("x"), #"{"user":"x","password":"x"}"#, by: Self.root).refusal?.status
                == 401)
        // A certificate has no password.
        #expect(try put(by: V2Login(name: Array("root".utf8), hash: [])).error == nil)
    }

    @Test("users of v2: a request through an older member that knows no users runs as a guest")
    func olderMember() throws {
        #expect(try put(by: nil).error?.code == .unauthorized)
    }

    @Test("users of v2: a caller that knows a token may add a member to it, and nothing else")
    func token() throws {
        func refusal(
            _ path: String, _ edit: (inout V2Command) -> Void = { _ in }
        ) throws -> V2Error.Code? {
            var command = V2Command(.put, path: V2Path(.keys, text: path.utf8))
            command.previousExists = false
            command.hasDiscoveryToken = true
            edit(&command)
            return try V2Response(decoding: rig.run(.v2(command))).error?.code
        }
        let place = "/_etcd/registry/" + String(repeating: "0a", count: 16)
        #expect(try refusal("\(place)/12ab") == nil)
        #expect(try refusal("\(place)/12ac") { $0.hasDiscoveryToken = false } == .unauthorized)
        #expect(try refusal("\(place)/12ab") { $0.previousExists = nil } == .unauthorized)
        #expect(try refusal("\(place)/12ac") { $0.isDirectory = true } == .unauthorized)
        for path in ["/a", place, "\(place)/_config", "\(place)/1/2", "/_etcd/registry/1/12ab"] {
            #expect(try refusal(path) == .unauthorized, "\(path)")
        }
    }

    @Test("users of v2: a user command has an empty path, so an older leader changes nothing")
    func olderLeader() throws {
        var command = V2Command(.put, account: .user("ann"))
        command.login = Self.root
        let sent = try V2Command(decoding: command.encoded())
        #expect(sent == command)
        #expect(sent.path.isEmpty && sent.root == .auth)
    }

    @Test("users of v2: they appear in no event")
    func events() throws {
        #expect(
            try rig.connection.integer("SELECT count(*) FROM v2_event WHERE length(body) > 0") == 0)
    }

    @Test("users of v2: a list that repeats a large role too often is refused")
    func largeList() throws {
        let path = String(repeating: "a", count: 1 << 20)
        let role = #"{"role":"big","permissions":{"kv":{"read":["/\#(path)"],"write":[]}}}"#
        #expect(try change(.role("big"), role, by: Self.root).refusal == nil)
        let reader = V2Reader(KeyReader(connection: rig.connection).tree)
        func add(_ name: String, roles: Int) throws {
            let list = Array(repeating: "\"big\"", count: roles).joined(separator: ",")
            let user = #"{"user":"\#(name)","password":"hash","roles":[\#(list)]}"#
            #expect(try change(.user(name), user, by: Self.root).refusal == nil)
        }
        try add("ann", roles: 1)
        #expect(try reader.response(about: .users).body.count > path.utf8.count)
        try add("bob", roles: 64)
        #expect(throws: V2Failure.self) { try reader.response(about: .users) }
    }

    @Test("users of v2: they are ignored while v3 auth is enabled")
    func administrator() throws {
        let options = UserAddOptions(noPassword: true)
        try rig.run(.auth(.addUser(AuthUserAddRequest(name: "root", options: options))))
        try rig.run(.auth(.grantRole(AuthUserRoleRequest(user: "root", role: "root"))))
        // Only the root of v2 can clear the way for v3 auth.
        #expect(throws: RequestFailure.self) { try rig.run(.auth(.enable)) }
        var disable = V2Command(.delete, account: .authEnabled)
        disable.login = Self.root
        try rig.run(.v2(disable))
        try rig.run(.auth(.enable))
        let caller = Caller(name: Array("root".utf8), revision: rig.executor.auth.revision)
        let enable = V2Command(.put, account: .authEnabled)
        #expect(try V2Response(decoding: rig.run(.v2(enable), by: .user(caller))).refusal == nil)
        let command = V2Command(.put, path: V2Path(.keys, text: "/a".utf8))
        #expect(try V2Response(decoding: rig.run(.v2(command), by: .user(caller))).error == nil)
        #expect(throws: RequestFailure.self) { try put(by: Self.root) }
    }
}
