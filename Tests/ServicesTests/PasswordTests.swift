// PasswordTests.swift: passwords are hashed as etcd hashes them, at a cost that leaks no information.
// Belongs here: bcrypt, what is remembered of it, and that passwords stay where they were said. Never here: tokens
// (AuthTests).
// Source: Rules.md A; users that etcd 3.5.16 wrote.

import Testing

@testable import Calls
@testable import Etcd
@testable import Member
@testable import MemberTestSupport
@testable import Services

@Suite struct PasswordTests {
    @Test(
        "bcrypt: hashes that etcd 3.5.16 made, also of passwords that are not ASCII",
        arguments: [
            ("U*U", "$2a$04$SohC5eHYcmJ8XjFfRuKD8eJ10KR6csuzkwdXUF4z2dg4GYBGyYbui"),
            ("", "$2a$04$p5U6OR9bGN5JydS1GLRhjeUZS09x8LxgoPgJjRN7vYfSFYtvxnNDG"),
            ("\u{ff}\u{ff}\u{a3}", "$2a$04$ikdWqRQkkY8tUjvu4yIUf.YJKTjUOzF/s3gfcTyaEOi10gQHhrTZm"),
            ("p\u{e4}\u{df}", "$2a$04$CYY2JAJXfk1rTjsyHnU10OlVGoSOYmM.0jNnvJfjExihcqwZbqnly"),
            (
                String(repeating: "🔑", count: 18),
                "$2a$04$nVbGKJdN5XCNvTLzCjUCKuT5XcgAOoGr7XJjL0jyqn3.hlEp0mI.2"
            ),
        ])
    func knownHashes(password: String, hash: String) {
        #expect(PasswordHash.matches(password.utf8Bytes, hash.utf8Bytes))
        #expect(
            !PasswordHash.matches(password.utf8Bytes + [1], hash.utf8Bytes)
                || password.utf8.count >= 72)
        #expect(!PasswordHash.matches(Array("x".utf8), hash.utf8Bytes))
    }

    @Test("bcrypt: a generated hash verifies its own password and no other")
    func hashing() throws {
        let salt = Array(0..<16 as Range<UInt8>)
        for password in ["", "a", "pass", "\u{e9}\u{df}", String(repeating: "x", count: 72)] {
            let bytes = password.utf8Bytes
            let hash = try #require(PasswordHash.make(bytes, cost: 4, salt: salt))
            #expect(PasswordHash.isHash(hash) && hash.starts(with: "$2a$04$".utf8))
            #expect(PasswordHash.matches(bytes, hash))
            #expect(!PasswordHash.matches(bytes.dropLast() + [1], hash))
            #expect(!PasswordHash.matches(bytes + [0], hash))
        }
        for text in ["", "$2a$04$", "$2a$99$abcdefghijklmnopqrstuu5s2v8.iXieOjg/.AySBTTZIIVFJeBui"]
        {
            #expect(!PasswordHash.matches([], Array(text.utf8)))
        }
        // An unknown user's password is compared at the cost that users have.
        for (cost, start) in [(4, "$2a$04$"), (12, "$2a$12$")] {
            let nobody = PasswordHash.dummy(cost: cost)
            #expect(PasswordHash.isHash(nobody) && nobody.starts(with: start.utf8))
        }
    }

    @Test("login: an unknown user costs as much as a wrong password; a correct one is hashed once")
    func cost() throws {
        let rig = try GuardedRig.enabled()
        func turns(_ name: String, _ password: String) -> (hashes: Bool, status: RPCStatus?) {
            let call = FakeCall()
            rig.begin(
                call, .authenticate, AuthenticateRequest(name: name, password: password).encoded())
            let hashes = rig.loop.runTurn()
            rig.run()
            return (hashes, call.status)
        }
        let failed = EtcdError.authenticationFailed.status
        #expect(turns("root", "wrong") == (true, failed))
        #expect(turns("root", "wrong") == (true, failed))
        #expect(turns("nobody", "r") == (true, failed))
        #expect(turns("root", "r") == (true, .ok))
        // In use it is remembered permanently.
        for _ in 0..<3 {
            #expect(turns("root", "r") == (false, .ok))
            rig.loop.pass(milliseconds: AuthLimits.passwordCacheMilliseconds - 1)
        }
        #expect(turns("root", "r") == (false, .ok))
        rig.loop.pass(milliseconds: AuthLimits.passwordCacheMilliseconds)
        #expect(turns("root", "r") == (true, .ok))
        // Another password, another hash: what was remembered means nothing
        let root = try #require(rig.logIn("root", "r"))
        let change = AuthUserChangePasswordRequest(name: "root", password: "q")
        #expect(rig.call(.userChangePassword, change.encoded(), token: root).status == .ok)
        #expect(turns("root", "r") == (true, failed))
        #expect(turns("root", "q") == (true, .ok))
    }

    @Test("login: too many passwords at once are refused, and nobody waits")
    func tooMany() throws {
        let rig = try GuardedRig.enabled()
        rig.loop.isComputeFull = true
        let request = AuthenticateRequest(name: "root", password: "x")
        #expect(
            rig.call(.authenticate, request.encoded()).status == EtcdError.tooManyPasswords.status)
    }

    /// When a member stops, hundreds of clients log in on the others at once: a refused client loses its watches.
    @Test(
        "login: concurrent logins with the correct password are never throttled",
        arguments: [false, true])
    func storm(isSigned: Bool) throws {
        let method = try #require(JWTMethod("HS256"))
        let key = JWTKey(secret: Array("secret".utf8), method: method)
        let provider = JWTProvider(method: method, lifetimeSeconds: 60) {
            JWTKeys(verifying: key, signing: key)
        }
        let rig = try GuardedRig.enabled(
            auth: AuthSettings(tokens: isSigned ? .jwt(provider) : .simple, bcryptCost: 4))
        let calls = (0..<200).map { CountedCall(from: "10.0.0.1:\(1000 + $0)") }
        let request = AuthenticateRequest(name: "root", password: "r").encoded()
        for call in calls { rig.begin(call, .authenticate, request) }
        #expect(calls.allSatisfy { $0.isOpen })
        rig.run()
        #expect(calls.allSatisfy { $0.finalStatus == .ok })
    }

    @Test("login: any of the calls that wait for one hash can be canceled")
    func leaving() throws {
        let rig = try GuardedRig.enabled()
        let request = AuthenticateRequest(name: "root", password: "r").encoded()
        let calls = (0..<3).map { _ in FakeCall() }
        for call in calls { rig.begin(call, .authenticate, request) }
        calls[0].isOpen = false
        rig.router.cancel(calls[0].work)
        rig.run()
        let expected: [RPCStatus?] = [nil, .ok, .ok]
        #expect(calls.map(\.status) == expected)
    }

    @Test("login: event loops share the password cache and hashes in progress")
    func loops() throws {
        // Both draw the same numbers, so their users have the same hashes, as on two loops of one member.
        let settings = AuthSettings(bcryptCost: 4)
        let here = try GuardedRig.enabled(auth: settings)
        let there = try GuardedRig.enabled(auth: settings)
        func logIn(_ rig: GuardedRig, _ password: String) -> FakeCall {
            let call = FakeCall()
            let request = AuthenticateRequest(name: "root", password: password)
            rig.begin(call, .authenticate, request.encoded())
            return call
        }
        let outcomes: [(String, RPCStatus)] = [
            ("x", EtcdError.authenticationFailed.status), ("r", .ok),
        ]
        for (password, status) in outcomes {
            let calls = [logIn(here, password), logIn(there, password)]
            #expect(!there.loop.runTurn() && calls[1].isOpen)
            here.run()
            there.loop.pass(milliseconds: AuthLimits.hashPollMilliseconds)
            // Wrong ones are not remembered.
            #expect(there.loop.runTurn() == (password == "x"))
            there.run()
            #expect(calls.map(\.status) == [status, status])
        }
    }

    @Test("password memory: the least recently used entry is evicted")
    func memory() {
        let memory = PasswordCache()
        let now = Tick(milliseconds: 0)
        func digest(_ number: Int) -> [UInt8] { [UInt8(number >> 8), UInt8(number & 255)] }
        for number in 0..<AuthLimits.cachedPasswordsMax { memory.add(digest(number), now: now) }
        #expect(memory.renewIfPresent(digest(0), now: now))
        memory.add(digest(AuthLimits.cachedPasswordsMax), now: now)
        #expect(
            memory.renewIfPresent(digest(0), now: now)
                && !memory.renewIfPresent(digest(1), now: now))
        #expect(memory.renewIfPresent(digest(2), now: now))
    }

    /// Without this, 64 wrong passwords of one host take all slots, and a right one of another host is refused at once.
    @Test("login: one host gets only its share of the hashing slots")
    func share() throws {
        let rig = try GuardedRig.enabled()
        func logIn(_ password: String, from address: String) -> CountedCall {
            let call = CountedCall(from: address)
            let request = AuthenticateRequest(name: "root", password: password)
            rig.begin(call, .authenticate, request.encoded())
            return call
        }
        let wrong = (0..<AuthLimits.hostLimitThreshold).map {
            logIn("x\($0)", from: "10.0.0.1:\(1000 + $0)")
        }
        let same = logIn("x0", from: "10.0.0.1:1999")
        let refused = logIn("r", from: "10.0.0.1:2000")
        let other = logIn("r", from: "[::1]:2000")
        #expect(refused.finalStatus == EtcdError.tooManyPasswords.status)
        #expect(other.isOpen && same.isOpen)
        rig.run()
        let failed = EtcdError.authenticationFailed.status
        #expect((wrong + [same]).allSatisfy { $0.finalStatus == failed })
        #expect(other.finalStatus == .ok)
        let later = logIn("x", from: "10.0.0.1:2000")
        rig.run()
        #expect(later.finalStatus == failed)
    }

    @Test("login: a canceled call is not hashed, and holds its slot until it is dequeued")
    func abandoned() throws {
        let rig = try GuardedRig.enabled()
        let call = FakeCall()
        rig.begin(
            call, .authenticate, AuthenticateRequest(name: "root", password: "x").encoded())
        guard case .hashing(let kept) = call.work else {
            Issue.record("nothing is hashed")
            return
        }
        #expect(kept.hasWaiters)
        rig.router.cancel(.hashing(kept))
        #expect(!kept.hasWaiters)

        let places = HashingSlots()
        func take() -> HashingSlot? {
            guard case .slot(let place) = places.acquire(for: "a") else { return nil }
            return place
        }
        let all = (0..<100).compactMap { _ in take() }
        #expect(all.count == AuthLimits.hostLimitThreshold)
        let first = try #require(all.first)
        first.join(FakeCall())
        first.abandon()
        #expect(take() == nil)
        var isHashed = false
        let hash = first.use {
            isHashed = true
            return []
        }
        #expect(hash == nil && !isHashed)
        #expect(take() != nil)
    }

    @Test("login: the number of distinct passwords waiting is bounded across all hosts")
    func places() {
        let places = HashingSlots()
        let taken = (0..<100).filter {
            guard case .slot = places.acquire(for: "10.0.0.\($0)") else { return false }
            return true
        }
        #expect(taken.count == AuthLimits.hashesWaitingMax)
    }

    @Test("an unauthenticated request to add a user triggers no hashing")
    func noHashForStrangers() throws {
        let rig = try GuardedRig.enabled()
        let call = FakeCall()
        rig.begin(call, .userAdd, AuthUserAddRequest(name: "u", password: "p").encoded())
        #expect(call.status == EtcdError.userNameEmpty.status)
        #expect(!rig.loop.runTurn())
    }

    @Test("a plaintext password never leaves the member that received it")
    func passwordsStay() throws {
        let rig = try GuardedRig.enabled()
        let root = try #require(rig.logIn("root", "r"))
        let calls: [(Method, [UInt8])] = [
            (.userAdd, AuthUserAddRequest(name: "u", password: "secret").encoded()),
            (
                .userChangePassword,
                AuthUserChangePasswordRequest(name: "root", password: "secret").encoded()
            ),
            (.authenticate, AuthenticateRequest(name: "root", password: "r").encoded()),
        ]
        for (method, message) in calls {
            let call = FakeCall()
            call.credentials = Credentials(token: root)
            rig.begin(call, method, message)
            while rig.loop.runTurn() {}
            for request in rig.loop.takeSubmitted() {
                let forwarded = ForwardedRequest(
                    sequence: 1, body: request.body, byteCount: 1, encoded: request.encoded,
                    principal: request.principal)
                guard let fields = ForwardedRequestFields(forwarded) else { continue }
                let text = String(decoding: fields.encoded(), as: UTF8.self)
                #expect(!text.contains("secret") && !text.contains(root.prefix(16)))
            }
        }
    }
}
