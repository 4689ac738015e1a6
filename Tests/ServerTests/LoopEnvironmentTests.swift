// LoopEnvironmentTests.swift: what services rely on when they run on a real event loop.
// Belongs here: turns, steps, work on other threads. Never here: services (RouterRig.swift has a loop in hand).

import Foundation
import NIOCore
import NIOPosix
import Synchronization
import Testing

@testable import Member
@testable import Server

@Suite struct LoopEnvironmentTests {
    // NIO looks at connections when no task is left. So a step that only puts the next one behind the present turn
    // keeps all clients of the loop unheard until the last list is measured.
    @Test("fairness: connections are polled between the steps of long work")
    func steps() throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let loop = group.next()
        let path = NSTemporaryDirectory() + "martlet-\(UUID().uuidString.prefix(8)).socket"
        let isHeard = Heard()
        let port = try ServerBootstrap(group: group).childChannelInitializer { channel in
            isHeard.flag.store(true, ordering: .relaxed)
            return channel.eventLoop.makeSucceededVoidFuture()
        }.bind(unixDomainSocketPath: path).wait()
        let steps = loop.makePromise(of: Int.self)
        let hasBegun = loop.makePromise(of: Void.self)
        loop.execute {
            let environment = NIOLoopEnvironment(
                loop: loop, inbox: ReplicaInbox(status: SharedStatus()),
                pool: ComputePool("test", threads: 1))
            var count = 0
            func step() {
                count += 1
                if count == 1 { hasBegun.succeed() }
                usleep(100)
                if isHeard.flag.load(ordering: .relaxed) || count == 10_000 {
                    steps.succeed(count)
                } else {
                    environment.step(step)
                }
            }
            environment.step(step)
        }
        try hasBegun.futureResult.wait()
        let client = UnixClient(path: path)
        #expect(client != nil)
        #expect(try steps.futureResult.wait() < 10_000)
        try port.close().wait()
        try group.syncShutdownGracefully()
    }

    /// Without this, no token is signed while 64 hashes wait, though the password is right.
    @Test("compute: work waits its turn, however much comes at once")
    func computing() throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let loop = group.next()
        let pool = ComputePool("test", threads: 1)
        let isAllThere = Heard()
        let finished = loop.makePromise(of: Int.self)
        loop.execute {
            var taken = 0
            var done = 0
            for _ in 0..<200 {
                let work: @Sendable () -> [UInt8]? = {
                    while !isAllThere.flag.load(ordering: .relaxed) { usleep(100) }
                    return []
                }
                let next: ([UInt8]?) -> Void = { _ in
                    done += 1
                    if done == 200 { finished.succeed(done) }
                }
                let bound = NIOLoopBound(next, eventLoop: loop)
                if pool.run(work, on: loop, then: bound) { taken += 1 }
            }
            if taken < 200 { finished.succeed(taken) }
            isAllThere.flag.store(true, ordering: .relaxed)
        }
        #expect(try finished.futureResult.wait() == 200)
        try pool.stop()
        try group.syncShutdownGracefully()
    }

    private final class Heard: Sendable {
        let flag = Atomic(false)
    }
}
