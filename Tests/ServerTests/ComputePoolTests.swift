// ComputePoolTests.swift: how a pool shows that one of its jobs hangs.
// Belongs here: ComputePool. Never here: what the watchdog concludes from it.

import NIOCore
import NIOPosix
import Testing

@testable import Machine
@testable import Server

@Suite struct ComputePoolTests {
    @Test("pool: a ping waits for a hung job, although other jobs finish")
    func hungJob() throws {
        let pool = ComputePool("test", threads: 2)
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let began = StopSignal()
        let released = StopSignal()
        let finished = StopSignal()
        let acknowledged = StopSignal()
        let loop = group.next()
        let deadline = MonotonicClock.nanoseconds + 600_000_000_000
        func run(_ work: @escaping @Sendable () -> Bool) {
            loop.execute {
                let done: (Bool) -> Void = { _ in finished.trigger() }
                _ = pool.run(work, on: loop, then: NIOLoopBound(done, eventLoop: loop))
            }
        }
        run {
            began.trigger()
            return released.pause(until: deadline)
        }
        #expect(!began.pause(until: deadline))
        pool.ping { acknowledged.trigger() }
        run { true }
        #expect(!finished.pause(until: deadline) && !acknowledged.isTriggered)
        released.trigger()
        #expect(!acknowledged.pause(until: deadline))
        try pool.stop()
        try group.syncShutdownGracefully()
    }
}
