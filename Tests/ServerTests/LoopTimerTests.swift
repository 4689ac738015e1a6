// LoopTimerTests.swift: a timer that is put off by what comes, as a follower's by each heartbeat.
// Belongs here: to which moment it is set, and that it goes off. Never here: how late.

@testable import Host
import Machine
import Member
import NIOCore
import NIOPosix
import Testing

@testable import Etcd
@testable import Server

@Suite
struct LoopTimerTests {
    @Test("timer: it is advanced immediately, postponed only occasionally, and fires")
    func moments() throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let fired = group.next().makePromise(of: Void.self)
        let timer = try LoopTimer(on: group.next()) { fired.succeed() }
        let now = MonotonicClock.now

        try group.next().submit {
            func moment(after milliseconds: UInt64, set next: UInt64?) -> Tick {
                timer.set(
                    next.map { now.advanced(milliseconds: $0) },
                    now: now.advanced(milliseconds: milliseconds))
                return timer.deadline
            }
            let never = Tick(milliseconds: .max)
            #expect(moment(after: 0, set: 100_000) == now.advanced(milliseconds: 100_000))
            #expect(moment(after: 10, set: 150_000) == now.advanced(milliseconds: 150_000))
            #expect(moment(after: 20, set: 200_000) == now.advanced(milliseconds: 150_000))
            // A near deadline is postponed more often, but not for every request.
            #expect(moment(after: 20, set: 24) == now.advanced(milliseconds: 24))
            #expect(moment(after: 21, set: 90_000) == now.advanced(milliseconds: 90_000))
            #expect(moment(after: 22, set: 26) == now.advanced(milliseconds: 26))
            #expect(moment(after: 23, set: 90_000) == now.advanced(milliseconds: 26))
            #expect(moment(after: 80, set: 200_000) == now.advanced(milliseconds: 200_000))
            #expect(moment(after: 200_000, set: 200_001) == now.advanced(milliseconds: 200_001))
            #expect(moment(after: 200_100, set: nil) == never)
            timer.set(now, now: now)
            timer.clear()
            #expect(timer.deadline == never)
            timer.set(now.advanced(milliseconds: 1), now: now)
        }.wait()

        try fired.futureResult.wait()
        timer.close()
        try group.syncShutdownGracefully()
    }
}
