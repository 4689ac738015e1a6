// JWTCallTests.swift: calls that are authenticated with a JWT.
// Belongs here: tokens that end, or that users change behind. Never here: the tokens' form (AuthTests.swift).

import Testing

@testable import Calls
@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Services

@Suite struct JWTCallTests {
    private func guarded() throws -> GuardedRig {
        let method = try #require(JWTMethod("HS256"))
        let key = JWTKey(secret: Array("secret".utf8), method: method)
        let provider = JWTProvider(method: method, lifetimeSeconds: 60) {
            JWTKeys(verifying: key, signing: key)
        }
        return try GuardedRig.enabled(auth: AuthSettings(tokens: .jwt(provider), bcryptCost: 4))
    }

    @Test("a password that is changed while it is compared gives no token of the new revision")
    func changedPassword() throws {
        let rig = try guarded()
        let root = try #require(rig.logIn("root", "r"))
        let login = FakeCall()
        rig.begin(
            login, .authenticate, AuthenticateRequest(name: "root", password: "r").encoded())
        // The comparison waits for its thread, and the change is faster.
        let hash = PasswordHash.dummy(cost: 4)
        var base64: [UInt8] = []
        hash.withUnsafeBytes { Base64.encode($0, into: &base64) }
        let change = AuthUserChangePasswordRequest(
            name: "root", hashedPassword: String(decoding: base64, as: UTF8.self))
        let changing = FakeCall()
        changing.credentials = Credentials(token: root)
        rig.begin(changing, .userChangePassword, change.encoded())
        for request in rig.loop.takeSubmitted() { rig.rig.take(request) }
        rig.rig.settle()
        rig.begin(FakeCall(), .authStatus, [])
        rig.run()
        #expect(changing.status == .ok)
        let token = try ReceivedAuthenticateResponse(decoding: try #require(login.messages.first))
            .token
        let put = rig.call(.put, PutRequest(key: "k").encoded(), token: token)
        #expect(put.status == EtcdError.authRevisionOld.status)
    }

    @Test("X2: a lock waiter whose token expires leaves no key that blocks others")
    func endedWhileWaiting() throws {
        let rig = try guarded()
        let old = try #require(rig.logIn("root", "r"))
        var calls: [FakeCall] = []
        for lease in [0x10, 0x20, 0x30] as [Int64] {
            rig.call(.leaseGrant, LeaseGrantRequest(ttl: 600, id: lease).encoded(), token: old)
            let request = LockRequest(name: "a", lease: lease)
            calls.append(rig.call(.lock, request.encoded(), token: old))
        }
        #expect(calls[0].status == .ok && calls[1].isOpen && calls[2].isOpen)
        rig.loop.wallClockSeconds += 61
        let token = try #require(rig.logIn("root", "r"))
        // When the one before it goes, the third looks again.
        rig.call(.unlock, UnlockRequest(key: "a/20").encoded(), token: token)
        #expect(calls[2].status == RPCStatus(.unknown, EtcdError.invalidAuthToken.rawValue))
        let left = rig.call(
            .range, RangeRequest(key: [0], rangeEnd: [0]).encoded(), token: token)
        let response = try ReceivedRangeResponse(decoding: try #require(left.messages.first))
        #expect(response.kvs.map(\.key) == ["a/10"])
    }
}
