// WatchdogTests.swift: event loops that hang are found, and probes report them.
// Belongs here: Runtime/Watchdog.swift on real loops, the texts of /livez and /health. Never here: systemd's socket
// (Tests/Conformance/test_service.py).

import Foundation
import Logging
import NIOCore
import NIOPosix
import Testing

@testable import Machine
@testable import Member
@testable import Server
@testable import Settings

@Suite struct WatchdogTests {
    /// Without this, a replica that hangs in a read of its disk looks healthy: /livez is served, and the last leader
    /// stays known.
    @Test("watchdog: a loop that misses three consecutive checks is reported until it resumes")
    func hangs() throws {
        let path = NSTemporaryDirectory() + "martlet-watchdog-\(UUID().uuidString)"
        defer { unlink(path) }
        let sink = try LogSink([.file(path: path)])
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 2)
        let loops = Array(group.makeIterator())
        let status = SharedStatus()
        var signs = 0
        let watchdog = Watchdog(
            loops: loops, status: status,
            logger: Logger(label: "test") { _ in
                StructuredLogHandler(level: .info, format: .json, sink: sink)
            }, keepaliveNanoseconds: Watchdog.checkIntervalNanoseconds
        ) { signs += 1 }
        var now: UInt64 = 0
        // Checks are counted, not time: the machine was paused before each.
        func look(responsive: [any EventLoop]) throws {
            now += 1000 * Watchdog.checkIntervalNanoseconds
            #expect(watchdog.turn(now: now) == now + Watchdog.checkIntervalNanoseconds)
            for loop in responsive { try loop.submit {}.wait() }
        }
        // Given two loops that react, and then one that hangs
        try look(responsive: loops)
        let hang = StopSignal()
        loops[1].execute { _ = hang.pause(until: MonotonicClock.nanoseconds + 3_600_000_000_000) }
        // When it has missed two checks; turns in between do not count as checks
        for _ in 0..<3 { try look(responsive: [loops[0]]) }
        for early in 1...5 { watchdog.turn(now: now + UInt64(early)) }
        // Then it may still be at work
        #expect(status.threads.hungLoop == nil)
        #expect(signs == 4)
        // But not after the third
        for _ in 0..<3 { try look(responsive: [loops[0]]) }
        #expect(status.threads.hungLoop == 1)
        #expect(signs == 4)
        // And once it continues all is well
        hang.trigger()
        try loops[1].submit {}.wait()
        try look(responsive: loops)
        #expect(status.threads.hungLoop == nil)
        #expect(signs == 5)

        sink.stop(within: patienceNanoseconds)
        let lines = try String(contentsOfFile: path, encoding: .utf8).split(separator: "\n")
        #expect(lines.count == 2)
        #expect(lines.first?.contains("client loop 1 is unresponsive") == true)
        #expect(lines.last?.contains("client loop 1 is responsive again") == true)
        try group.syncShutdownGracefully()
    }

    @Test("watchdog: while a loop hangs probes fail in etcd's format, and name it")
    func probes() throws {
        let running = try RunningNode()
        defer { running.node.stop() }
        let well = try response("/livez", of: running)
        #expect(well.hasSuffix("\r\n\r\nok\n"))
        running.node.status.threads.hungLoop = 0
        let fault = "the replica loop is unresponsive"
        let live = try response("/livez", of: running)
        #expect(live.hasPrefix("HTTP/1.1 503 "))
        #expect(live.hasSuffix("\r\n\r\n[-]serializable_read failed: \(fault)\n\n"))
        let health = try response("/health?serializable=true", of: running)
        #expect(health.hasPrefix("HTTP/1.1 503 "))
        #expect(health.hasSuffix("{\"health\":\"false\",\"reason\":\"RANGE ERROR:\(fault)\"}\n"))
    }

    private func response(_ path: String, of running: RunningNode) throws -> String {
        try running.client().get(path)
    }
}
