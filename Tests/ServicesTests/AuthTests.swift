// AuthTests.swift: authentication and authorization rules that a real client cannot observe.
// Belongs here: the table of needs, races with changes, what travels between members, bounds. Never here: what clients
// see (Tests/Conformance/test_auth*.py), random requests (AuthRandomTests), when logins end (LoginClockTests).
// Source: Rules.md A.

import Raft
import Storage
import Testing

@testable import Calls
@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Services

@Suite struct AuthTests {
    // MARK: the table of required permissions

    @Test("table: login, auth status, health and methods that only call others need no user")
    func open() {
        let open = Method.allCases.filter { $0.access.requirement == .nothing }
        #expect(
            open == [
                .authStatus, .authenticate, .healthCheck, .healthWatch, .healthList, .lock, .unlock,
                .campaign, .proclaim, .leader, .observe, .resign, .ca,
            ])
    }

    @Test("table: what only root may do")
    func root() {
        let root = Method.allCases.filter { $0.access.requirement == .root }
        #expect(
            Set(root) == [
                .compact, .memberAdd, .memberRemove, .memberUpdate, .memberPromote, .defragment,
                .hash, .hashKV, .snapshot, .moveLeader, .downgrade, .query, .format, .archive,
                .scale, .bundle, .standby, .quota, .config, .authEnable,
                .authDisable,
                .userAdd,
                .userList, .userDelete, .userChangePassword, .userGrantRole, .userRevokeRole,
                .roleAdd, .roleList, .roleDelete, .roleGrantPermission, .roleRevokePermission,
            ])
    }

    // MARK: the executor

    private static let root = Principal.user(Caller(name: AuthState.root, revision: 99))

    /// An executor with auth on, whose user "u" may write b"a".
    private func executor() throws -> ExecutorRig {
        let rig = try ExecutorRig()
        let commands: [AuthCommand] = [
            .addUser(AuthUserAddRequest(name: "root")),
            .grantRole(AuthUserRoleRequest(user: "root", role: "root")),
            .addUser(AuthUserAddRequest(name: "u")), .addRole(AuthNameRequest(name: "r")),
            .grantPermission(
                AuthRoleGrantPermissionRequest(
                    role: "r", permission: WirePermission(kind: 1, key: "a"))),
            .grantRole(AuthUserRoleRequest(user: "u", role: "r")), .enable,
        ]
        for command in commands { _ = try rig.executor.execute(.auth(command)) }
        return rig
    }

    private func refusal(
        _ rig: ExecutorRig, _ body: ReplicaRequest.Body, by authority: Principal
    ) -> EtcdError? {
        do throws(RequestFailure) {
            _ = try rig.executor.execute(body, by: authority)
            return nil
        } catch {
            if case .refused(let reason) = error { return reason }
            return .corrupt
        }
    }

    // Without this, attaching ten thousand keys reads fifty million.
    @Test(
        "execution: a lease's keys are read once for users who may write them, until another is attached"
    )
    func keysOfLease() throws {
        let rig = try executor()
        let user = Principal.user(Caller(name: Array("u".utf8), revision: 99))
        let permission = WirePermission(kind: 1, key: "k", rangeEnd: "l")
        let grant = AuthRoleGrantPermissionRequest(role: "r", permission: permission)
        try rig.run(.auth(.grantPermission(grant)), by: Self.root)
        try rig.run(.leaseGrant(LeaseGrantRequest(ttl: 10, id: 5)), by: user)
        func cost(_ key: String) throws -> Int {
            let before = rig.executor.keys.reader.work
            try rig.run(.put(key, "v", lease: 5), by: user)
            return rig.executor.keys.reader.work - before
        }
        for number in 0..<100 { _ = try cost("k\(number)") }
        #expect(try cost("k") < 100)
        // Revoking the lease deletes a key that only root may write.
        try rig.run(.put("x", "v", lease: 5), by: Self.root)
        #expect(refusal(rig, .put("k", "v", lease: 5), by: user) == .permissionDenied)
        let revocation = ReplicaRequest.Body.leaseRevoke(LeaseRevokeRequest(id: 5))
        #expect(refusal(rig, revocation, by: user) == .permissionDenied)
        // And so it is once the user may no longer write what it attached.
        try rig.run(.delete("x"), by: Self.root)
        _ = try cost("k")
        let withdrawal = AuthRoleRevokePermissionRequest(role: "r", key: "k", rangeEnd: "l")
        try rig.run(.auth(.revokePermission(withdrawal)), by: Self.root)
        #expect(refusal(rig, revocation, by: user) == .permissionDenied)
    }

    @Test("execution: a request authenticated at an older auth revision is rejected")
    func staleRevision() throws {
        let rig = try executor()
        let now = rig.executor.auth.revision
        #expect(now == 7)
        func user(_ revision: UInt64) -> Principal {
            .user(Caller(name: Array("u".utf8), revision: revision))
        }
        #expect(refusal(rig, .put("a", "1"), by: user(now)) == nil)
        #expect(refusal(rig, .put("b", "1"), by: user(now)) == .permissionDenied)
        #expect(refusal(rig, .put("a", "1"), by: user(now - 1)) == .authRevisionOld)
        #expect(refusal(rig, .delete("a"), by: user(now - 1)) == .authRevisionOld)
        // Leases stay alive while users change, as in etcd: otherwise lock holders would lose their locks.
        #expect(
            refusal(rig, .leaseGrant(LeaseGrantRequest(ttl: 9, id: 5)), by: user(now - 1)) == nil)
        try rig.executor.authorize(.leaseKeepAlive(LeaseKeepAliveRequest(id: 5)), by: user(now - 1))
        // But listing their keys requires current permissions.
        func errorFor(_ body: ReplicaRequest.Body) -> EtcdError? {
            do throws(RequestFailure) {
                try rig.executor.authorize(body, by: user(now - 1))
                return nil
            } catch {
                if case .refused(let reason) = error { return reason }
                return .corrupt
            }
        }
        #expect(errorFor(.leaseTimeToLive(LeaseTimeToLiveRequest(id: 5, keys: false))) == nil)
        #expect(
            errorFor(.leaseTimeToLive(LeaseTimeToLiveRequest(id: 5, keys: true)))
                == .authRevisionOld)
        #expect(errorFor(.leaseLeases) == .authRevisionOld)
        #expect(
            refusal(rig, .leaseRevoke(LeaseRevokeRequest(id: 5)), by: user(now - 1))
                == .authRevisionOld)
        #expect(refusal(rig, .put("a", "1"), by: .anonymous) == .userNameEmpty)
        #expect(
            refusal(rig, .put("a", "1"), by: .user(Caller(name: [], revision: now)))
                == .userNameEmpty)
        // What root may do does not depend on it, as in etcd
        let addRole = ReplicaRequest.Body.auth(.addRole(AuthNameRequest(name: "x")))
        #expect(refusal(rig, addRole, by: user(now)) == .permissionDenied)
        #expect(
            refusal(rig, addRole, by: .user(Caller(name: Array("gone".utf8), revision: now)))
                == .userNotFound)
        #expect(refusal(rig, addRole, by: Self.root) == nil)
    }

    @Test("execution: a refused request writes nothing, and does not affect the rest of its batch")
    func refusalInBatch() throws {
        let rig = try executor()
        #expect(refusal(rig, .put("a", "1"), by: Self.root) == nil)
        #expect(refusal(rig, .put("a", "2"), by: .anonymous) == .userNameEmpty)
        #expect(!rig.executor.hasChangedKeys)
        #expect(try rig.content() == ["a=1@2"])
    }

    @Test("execution: a member's internal requests need no user")
    func members() throws {
        let rig = try executor()
        let publish = ReplicaRequest.Body.publishMember(PublishMemberRequest(id: 1))
        #expect(refusal(rig, publish, by: .anonymous) == .memberNotFound)
        let promote = ReplicaRequest.Body.memberPromote(MemberPromoteRequest(id: 1))
        #expect(refusal(rig, promote, by: .anonymous) == .userNameEmpty)
        #expect(refusal(rig, promote, by: .member) == .memberNotFound)
    }

    @Test("execution: a login fails if the password changed after it was verified")
    func loginRace() throws {
        let rig = try executor()
        let login = LoginRequest(
            name: "u", hash: "another hash", digest: Bytes([UInt8](repeating: 1, count: 32)))
        #expect(refusal(rig, .auth(.login(login)), by: .anonymous) == .authenticationFailed)
        var right = login
        right.hash = Bytes()
        right.digest = "short"
        #expect(refusal(rig, .auth(.login(right)), by: .anonymous) == .authenticationFailed)
        right.digest = login.digest
        #expect(refusal(rig, .auth(.login(right)), by: .anonymous) == nil)
        #expect(rig.executor.logins.clock.count == 1)
        #expect(refusal(rig, .auth(.deleteUser(AuthNameRequest(name: "u"))), by: Self.root) == nil)
        #expect(rig.executor.logins.clock.count == 0)
        #expect(try AuthTokenTable(connection: rig.connection).all().isEmpty)
    }

    @Test("header: it distinguishes states with different users, and keeps the alarms")
    func mark() throws {
        let rig = try ExecutorRig()
        var seen: [UInt64] = []
        func note() {
            let header = rig.executor.stateHeader
            seen.append(AuthMark(header: header).rawValue)
            #expect(UInt8(truncatingIfNeeded: header.spare) == rig.executor.alarmRegistry.kinds)
        }
        note()
        let commands: [AuthCommand] = [
            .addUser(AuthUserAddRequest(name: "root")),
            .grantRole(AuthUserRoleRequest(user: "root", role: "root")), .enable, .disable,
        ]
        for command in commands {
            _ = try rig.executor.execute(.auth(command), by: Self.root)
            note()
        }
        #expect(seen == seen.sorted() && Set(seen).count == seen.count)
        try rig.run(.alarm(AlarmRequest(action: .activate, memberID: 1, alarm: .noSpace)))
        note()
        #expect(seen.suffix(2).first == seen.last)
    }

    @Test("format: the stored number changes while auth is on")
    func format() throws {
        let rig = try executor()
        #expect(try rig.executor.meta.value(.formatVersion) == Schema.formatVersionWithAuth)
        #expect(try Schema.exists(on: rig.connection))
        _ = try rig.executor.execute(.auth(.disable), by: Self.root)
        #expect(try rig.executor.meta.value(.formatVersion) == Schema.formatVersion)
    }

    // MARK: between members

    @Test("forwarding: the caller and each auth command round-trip")
    func forwarding() throws {
        let commands: [AuthCommand] = [
            .enable, .disable, .addUser(AuthUserAddRequest(name: "u", hashedPassword: "h")),
            .deleteUser(AuthNameRequest(name: "u")),
            .changePassword(AuthUserChangePasswordRequest(name: "u", hashedPassword: "h")),
            .grantRole(AuthUserRoleRequest(user: "u", role: "r")),
            .revokeRole(AuthUserRoleRequest(user: "u", role: "r")),
            .addRole(AuthNameRequest(name: "r")), .deleteRole(AuthNameRequest(name: "r")),
            .grantPermission(
                AuthRoleGrantPermissionRequest(
                    role: "r", permission: WirePermission(kind: 2, key: "k"))),
            .revokePermission(AuthRoleRevokePermissionRequest(role: "r", key: "k", rangeEnd: "l")),
            .login(LoginRequest(name: "u", hash: "h", digest: "d")),
        ]
        let bodies =
            commands.map { ReplicaRequest.Body.auth($0) } + [
                .loginUsed(LoginUsedRequest(digest: "d")), .put("a", "1"),
            ]
        for (number, body) in bodies.enumerated() {
            let caller = Caller(name: Array("user".utf8), revision: 7)
            let request = ForwardedRequest(
                sequence: UInt64(number), body: body, byteCount: 1, principal: .user(caller))
            let fields = try #require(ForwardedRequestFields(request))
            let again = try ForwardedRequestFields(decoding: fields.encoded())
            #expect(again == fields)
            let taken = ForwardedRequest(
                sequence: UInt64(number), body: try again.body(), byteCount: 1,
                principal: again.principal)
            #expect(ForwardedRequestFields(taken) == fields)
            #expect(again.principal.caller?.name == caller.name)
            #expect(again.principal.caller?.revision == 7)
        }
        let nobody = try #require(
            ForwardedRequestFields(
                ForwardedRequest(sequence: 1, body: .put("a", "1"), byteCount: 1)))
        guard case .anonymous = nobody.principal else {
            Issue.record("\(nobody)")
            return
        }
    }

    // MARK: tokens

    // Go's client sends its old token along.
    @Test("token: a client that sends an expired token can still log in")
    func tokenEnded() throws {
        let rig = try GuardedRig.enabled()
        let login = AuthenticateRequest(name: "root", password: "r").encoded()
        #expect(rig.call(.authenticate, login, token: "abcdefghijklmnop.1").status == .ok)
    }

    @Test("token: calls whose login is not applied here yet wait in order, and are then checked")
    func tokenAhead() throws {
        let rig = try GuardedRig.enabled()
        let token = try #require(rig.logIn("root", "r"))
        // A member that is behind, and not alone
        rig.rig.status.raft.leadsAsSoleVoter = false
        let early = "abcdefghijklmnop.\(rig.rig.status.published.applied.rawValue + 1000)"
        let calls = (0..<2).map { _ in FakeCall() }
        for call in calls {
            call.credentials = Credentials(token: early)
            rig.begin(call, .range, RangeRequest(key: "a", serializable: true).encoded())
            #expect(call.isOpen && call.messages.isEmpty && call.isPaused)
        }
        guard case .readIndex? = rig.loop.submitted.first?.body else {
            Issue.record("no request was submitted")
            return
        }
        // Up to date, there is still no such login
        rig.rig.status.raft.leadsAsSoleVoter = true
        rig.run()
        for call in calls {
            #expect(call.status == EtcdError.invalidAuthToken.status && !call.isPaused)
        }
        let right = rig.call(.range, RangeRequest(key: "a").encoded(), token: token)
        #expect(right.status == .ok)
    }

    // Without this, anybody can fill the memory while there is no leader: it takes a token that nobody has given out,
    // and no login.
    @Test("token: messages that wait for one are bounded in bytes, and freed with their calls")
    func tokenAheadBounds() throws {
        let rig = try GuardedRig.enabled()
        rig.rig.status.raft.leadsAsSoleVoter = false
        rig.rig.status.raft.leader = nil
        let message = [UInt8](repeating: 0, count: 2 << 20)
        let calls = (0..<10).map { _ in FakeCall() }
        for (number, call) in calls.enumerated() {
            call.credentials = Credentials(token: "a.\(UInt64.max)")
            rig.begin(call, number < 5 ? .watch : .put, message)
        }
        // Seven of them fit, with what each costs besides.
        let tooMany = EtcdError.tooManyRequests.status
        #expect(calls.prefix(7).allSatisfy { $0.isOpen && $0.isPaused })
        #expect(calls.dropFirst(7).allSatisfy { $0.status == tooMany })
        // A stream that keeps sending is closed, which frees capacity.
        rig.router.receive(calls[0], .watch, message)
        #expect(calls[0].status == tooMany && rig.router.waiting.count == 6)
        // The services are not notified of a unary call whose client has left.
        calls[6].isOpen = false
        for _ in 0..<15 { rig.loop.pass(milliseconds: 500) }
        #expect(calls[1..<6].allSatisfy { $0.status == EtcdError.timeout.status })
        #expect(rig.router.waiting.isEmpty)
    }

    @Test("token: repeated use needs one lookup, and is reported to the leader periodically")
    func renewals() throws {
        let rig = try GuardedRig.enabled()
        let token = try #require(rig.logIn("root", "r"))
        func use() -> Int {
            let call = FakeCall()
            call.credentials = Credentials(token: token)
            rig.begin(call, .range, RangeRequest(key: "a").encoded())
            return rig.loop.takeSubmitted().filter {
                if case .loginUsed = $0.body { return true }
                return false
            }.count
        }
        #expect((0..<10).map { _ in use() } == [1] + Array(repeating: 0, count: 9))
        rig.loop.pass(milliseconds: 300_000 / AuthLimits.renewalsPerLifetime)
        #expect((0..<3).map { _ in use() } == [1, 0, 0])
    }

    /// With several, each spelling is looked up separately, and reported to the leader as a use.
    @Test("token: only the canonical encoding is accepted")
    func spelling() throws {
        let rig = try GuardedRig.enabled()
        let token = try #require(rig.logIn("root", "r"))
        let parts = token.split(separator: ".")
        func status(_ token: String) -> RPCStatus? {
            rig.call(.range, RangeRequest(key: "a").encoded(), token: token).status
        }
        for sign in ["0", "+"] {
            let other = "\(parts[0]).\(sign)\(parts[1])"
            #expect(status(other) == EtcdError.invalidAuthToken.status, "\(other)")
        }
        #expect(status(token) == .ok)
    }

    @Test("token: each login has another secret, of 16 letters")
    func secrets() throws {
        let rig = try GuardedRig.enabled()
        let secrets = (0..<200).map { _ in rig.router.auth.makeSecret() }
        #expect(Set(secrets).count == secrets.count)
        #expect(secrets.allSatisfy { $0.utf8.count == 16 && $0.allSatisfy(\.isLetter) })
    }

    // MARK: certificates and JWT

    @Test(
        "certificate: its common name is the user if that is enabled, and a token takes precedence")
    func commonName() throws {
        for trusts in [true, false] {
            let rig = try GuardedRig.enabled(
                auth: AuthSettings(bcryptCost: 4, trustsCertificates: trusts))
            let call = FakeCall()
            call.credentials = Credentials(commonName: "root")
            rig.begin(call, .range, RangeRequest(key: "a").encoded())
            rig.run()
            #expect(call.status == (trusts ? .ok : EtcdError.userNameEmpty.status))
            let both = FakeCall()
            both.credentials = Credentials(token: "wrong", commonName: "root")
            rig.begin(both, .range, RangeRequest(key: "a").encoded())
            #expect(both.status == EtcdError.invalidAuthToken.status)
            let empty = FakeCall()
            empty.credentials = Credentials(commonName: "")
            rig.begin(empty, .range, RangeRequest(key: "a").encoded())
            #expect(empty.status == EtcdError.userNameEmpty.status)
        }
    }

    @Test("JWT: a signed token is valid until it expires, and only if unmodified")
    func jwt() throws {
        let method = try #require(JWTMethod("HS256"))
        let key = JWTKey(secret: Array("secret".utf8), method: method)
        let provider = JWTProvider(method: method, lifetimeSeconds: 60) {
            JWTKeys(verifying: key, signing: key)
        }
        for name in ["u", "\u{e9}\"\\\u{1}", "🐦"] {
            let token = try #require(provider.sign(user: name.utf8Bytes, revision: 7, now: 1000))
            let text = String(decoding: token, as: UTF8.self)
            let claims = JWTClaims(user: name.utf8Bytes, revision: 7, expiresAt: 1060)
            #expect(provider.verify(text, now: 1059) == claims)
            #expect(provider.verify(text, now: 1060) == nil)
            for place in token.indices where token[place] != UInt8(ascii: ".") {
                var wrong = token
                wrong[place] =
                    wrong[place] == UInt8(ascii: "A") ? UInt8(ascii: "Q") : UInt8(ascii: "A")
                // The last letter of a part may hold bits that mean nothing.
                let isLast = place + 1 == token.count || token[place + 1] == UInt8(ascii: ".")
                guard !isLast else { continue }
                #expect(provider.verify(String(decoding: wrong, as: UTF8.self), now: 1000) == nil)
            }
        }
        for text in ["", ".", "..", "a.b.c", String(repeating: ".", count: 50)] {
            #expect(provider.verify(text, now: 0) == nil)
        }
    }

    @Test(
        "JWT: names of methods",
        arguments: JWTMethod.names + ["", "none", "HS", "HS255", "XS256", "hs256", "EdDSA "])
    func jwtMethods(name: String) {
        #expect((JWTMethod(name) != nil) == JWTMethod.names.contains(name))
    }
}
