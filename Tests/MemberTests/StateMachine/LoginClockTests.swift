// LoginClockTests.swift: when logins end, and which of them has to when there are too many.
// Belongs here: Auth/LoginClock.swift, and what the executor does by it. Never here: tokens (AuthTests), logins of
// several members (ClusterAuthTests).
// Source: Rules.md A4.

import Storage
import Testing

@testable import Etcd
@testable import Member
@testable import MemberTestSupport

@Suite struct LoginClockTests {
    private func at(_ time: UInt64) -> Tick { Tick(milliseconds: time) }

    @Test("login clock: a login expires a fixed time after its last use, and is counted per user")
    func lifetime() {
        var clock = LoginClock(lifetimeMilliseconds: 100)
        clock.add([1], of: [7], now: at(0))
        clock.add([2], of: [7], now: at(10))
        clock.add([3], of: [8], now: at(20))
        #expect(clock.count == 3 && clock.count(of: [7]) == 2 && clock.nextDeadline == at(100))
        clock.renew([1], now: at(50))
        clock.renew([9], now: at(50))
        #expect(clock.expired(now: at(109), limit: 10) == [])
        #expect(clock.expired(now: at(115), limit: 10) == [[2]])
        clock.remove([2])
        #expect(clock.count(of: [7]) == 1)
        #expect(clock.expired(now: at(200), limit: 1) == [[3]])
        #expect(clock.expired(now: at(200), limit: 10) == [[3], [1]])
        clock.remove([1])
        clock.remove([3])
        #expect(clock.count == 0 && clock.count(of: [7]) == 0 && clock.nextDeadline == nil)
        for digest in 0..<5 as Range<UInt8> { clock.add([digest], of: [digest % 2], now: at(300)) }
        #expect(clock.removeAll(of: [0]) == [[0], [2], [4]])
        #expect(clock.expired(now: at(400), limit: 10) == [[1], [3]])
    }

    @Test("login clock: a new clock keeps the deadlines of the logins that both know")
    func keptDeadlines() {
        var former = LoginClock(lifetimeMilliseconds: 100)
        for digest in 1...3 as ClosedRange<UInt8> { former.add([digest], of: [7], now: at(0)) }
        former.renew([1], now: at(50))
        var clock = LoginClock(lifetimeMilliseconds: 100)
        for digest in [1, 2, 4] as [UInt8] { clock.add([digest], of: [7], now: at(60)) }
        clock.keepDeadlines(of: former)
        #expect(clock.count == 3 && clock.nextDeadline == at(100))
        #expect(clock.expired(now: at(149), limit: 10) == [[2]])
        #expect(clock.expired(now: at(159), limit: 10) == [[2], [1]])
        #expect(clock.expired(now: at(160), limit: 10) == [[2], [1], [4]])
    }

    /// If each millisecond of use leaves an entry for as long as a login lives, any user can fill the leader's memory.
    @Test("login clock: nothing is left of former uses, however many there were")
    func uses() {
        var clock = LoginClock(lifetimeMilliseconds: 1000)
        for digest in 0..<10 as Range<UInt8> { clock.add([digest], of: [7], now: at(0)) }
        for time in 1...1000 as ClosedRange<UInt64> {
            for digest in 0..<10 as Range<UInt8> { clock.renew([digest], now: at(time)) }
        }
        #expect(clock.count == 10 && clock.nextDeadline == at(2000))
    }

    @Test("login clock: the least recently used login is evicted, per user or overall")
    func displaced() {
        var clock = LoginClock(lifetimeMilliseconds: 1000)
        for (digest, user) in [(1, 8), (2, 7), (3, 7), (4, 7)] as [(UInt8, UInt8)] {
            clock.add([digest], of: [user], now: at(UInt64(digest)))
        }
        clock.renew([2], now: at(9))
        #expect(clock.evictionCandidate(by: [7], userMax: 4, max: 5) == nil)
        #expect(clock.evictionCandidate(by: [7], userMax: 3, max: 5) == [3])
        #expect(clock.evictionCandidate(by: [7], userMax: 3, max: 4) == [3])
        #expect(clock.evictionCandidate(by: [8], userMax: 3, max: 4) == [1])
        #expect(clock.evictionCandidate(by: [9], userMax: 3, max: 4) == [1])
    }

    // Go's client logs in for each stream that it opens. Without this, 30 a second fill the slots of a user in less
    // time than logins live, and from then on each is refused.
    @Test("login: exceeding a user's limit evicts another login, but none that is in use")
    func limit() throws {
        let rig = try ExecutorRig()
        let commands: [AuthCommand] = [
            .addUser(AuthUserAddRequest(name: "root")),
            .grantRole(AuthUserRoleRequest(user: "root", role: "root")),
            .addUser(AuthUserAddRequest(name: "u")), .enable,
        ]
        for command in commands { try rig.run(.auth(command)) }
        func digest(_ number: Int) -> [UInt8] {
            [UInt8(number >> 8), UInt8(number & 255)]
                + [UInt8](repeating: 0, count: AuthLimits.digestBytes - 2)
        }
        func logIn(_ number: Int) throws {
            let login = LoginRequest(name: "u", hash: Bytes(), digest: Bytes(digest(number)))
            try rig.run(.auth(.login(login)))
        }
        for number in 0..<3 { try logIn(number) }
        let last = AuthLimits.loginsPerUserMax
        for number in 3..<last {
            let row = AuthTokenRow(digest: digest(number), user: Array("u".utf8), index: 0)
            try rig.executor.logins.add(row, now: at(1))
        }
        rig.executor.logins.renew(digest(0), now: at(2))
        try logIn(last)
        #expect(rig.executor.logins.clock.count == last)
        let left = try AuthTokenTable(connection: rig.connection).all().map(\.digest)
        #expect(left == ([0] + Array(2...last)).map(digest))
    }
}
