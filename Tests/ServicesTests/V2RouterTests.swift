// V2RouterTests.swift: access control for API v2 while users change.
// Belongs here: what the member decides locally. Never here: the leader's rules (V2AccountTests.swift), responses
// that one can compare with etcd's (Tests/Conformance/test_v2_users.py).

import Testing

@testable import Calls
@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Services
@testable import V2Store

@Suite struct V2RouterTests {
    private static let nobody = V2Client(credentials: Credentials(), load: nil)

    private func change(
        _ rig: GuardedRig, _ account: V2Account, _ json: String
    ) throws -> V2Response {
        var response: Result<V2Response, RPCStatus>?
        _ = rig.router.changeV2(account, Array(json.utf8), by: Self.nobody) { response = $0 }
        rig.run()
        return try #require(response).get()
    }

    @Test("users of v2: no change is submitted while a release that would not check it may lead")
    func olderLeader() throws {
        let rig = try GuardedRig()
        #expect(try change(rig, .user("root"), #"{"user":"root","password":"r"}"#).refusal == nil)
        #expect(try change(rig, .role("guest"), #"{"role":"guest"}"#).refusal == nil)
        #expect(try change(rig, .authEnabled, "").refusal == nil)
        rig.rig.status.peers.hasMemberWithoutV2 = true
        var response: Result<V2Response, RPCStatus>?
        let command = V2Command(.put, path: V2Path(.keys, text: "/a".utf8))
        _ = rig.router.changeV2(command, by: Self.nobody) { response = $0 }
        let result = try #require(response)
        #expect(throws: RPCStatus.self) { try result.get() }
        #expect(rig.loop.takeSubmitted().isEmpty)
    }

    @Test("API v2: an anonymous watch ends when v3 begins to check its calls")
    func anonymousWatch() throws {
        let rig = try GuardedRig()
        #expect(try change(rig, .role("any"), #"{"role":"any"}"#).refusal == nil)
        var ends = 0
        let interest = V2WatchFilter(V2Path(.keys, text: "/a".utf8), isRecursive: true)
        let need = V2AccessRequirement(
            V2Path(.keys, text: "/a".utf8), endsWithSlash: false, isWriting: false,
            isRecursive: true)
        let refusal = try rig.router.v2.begin(
            interest, need, by: Self.nobody, from: 0, isStream: true, begin: { _, _ in },
            send: { _ in true }, end: { ends += 1 })
        #expect(refusal == nil)
        let options = UserAddOptions(noPassword: true)
        rig.call(.userAdd, AuthUserAddRequest(name: "root", options: options).encoded())
        rig.call(.userGrantRole, AuthUserRoleRequest(user: "root", role: "root").encoded())
        #expect(ends == 0)
        rig.call(.authEnable, [])
        #expect(ends == 1)
    }

    @Test("API v2 with users of v3: a JWT does not keep a former password valid")
    func formerPassword() throws {
        let method = try #require(JWTMethod("HS256"))
        let key = JWTKey(secret: Array("secret".utf8), method: method)
        let provider = JWTProvider(method: method, lifetimeSeconds: 60) {
            JWTKeys(verifying: key, signing: key)
        }
        let rig = try GuardedRig.enabled(
            auth: AuthSettings(tokens: .jwt(provider), bcryptCost: 4))
        let logins = V2Logins(router: rig.router)
        func isLetIn(_ password: String) -> Bool {
            var base64: [UInt8] = []
            Array("root:\(password)".utf8).withUnsafeBytes { Base64.encode($0, into: &base64) }
            var result: Result<V2Client, V2Refusal>?
            _ = logins.admit(
                authorization: "Basic " + String(decoding: base64, as: UTF8.self),
                from: PeerInfo(address: ""), isPublic: false
            ) { result = $0 }
            rig.run()
            if case .success = result { return true }
            return false
        }
        #expect(isLetIn("r"))
        #expect(isLetIn("r"))
        let token = try #require(rig.logIn("root", "r"))
        let change = AuthUserChangePasswordRequest(name: "root", password: "new")
        #expect(rig.call(.userChangePassword, change.encoded(), token: token).status == .ok)
        #expect(!isLetIn("r"))
        #expect(isLetIn("new"))
    }
}
