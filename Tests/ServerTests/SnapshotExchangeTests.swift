// SnapshotExchangeTests.swift: cleanup after an interrupted fetch, and detection of repeated fetches.
// Belongs here: one end of a transfer. Never here: pages (StorageTests), whole transfers (Tests/Conformance).

import Calls
import Foundation
import Logging
import NIOCore
import NIOPosix
import SimulationDisk
import Storage
import Testing
import Transport

@testable import Etcd
@testable import Machine
@testable import Member
@testable import MemberTestSupport
@testable import Server

@Suite struct SnapshotExchangeTests {
    private static let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    /// Lets a member have the first piece of what another one has; returns where that one stands.
    private func stage(_ leader: ReplicaRig, at member: ReplicaRig) throws -> UInt64 {
        let staging = try SnapshotStaging.open(
            disk: member.disk, directory: ReplicaRig.directory, base: member.pages.checkpointState)
        let source = try leader.pages.openSnapshotSource(for: staging.baseline)
        try staging.begin(source.state)
        let piece = try source.next(bytesMax: 1)
        try staging.add(try #require(piece))
        try staging.save()
        return source.state.index
    }

    /// From scenario disk, seed 1000002: the checksums of the own pages are corrupted, and without this nothing ever
    /// adds up.
    @Test("fetch: local pages are not trusted after corruption, or after three busy errors")
    func trust() {
        var corrupt = SnapshotTrust()
        #expect(corrupt.untrustedPages(nil) == nil)
        corrupt.failed(.corruptPage(page: 3, reason: "test"))
        #expect(corrupt.untrustedPages(.pages([3])) == .everything)
        var newer = SnapshotTrust()
        for _ in 0..<2 { newer.failed(.busy(what: "test")) }
        #expect(newer.untrustedPages(.pages([3])) == .pages([3]))
        newer.failed(.busy(what: "test"))
        #expect(newer.untrustedPages(nil) == .everything)
    }

    // To the member each of its snapshots looks like the first: it has forgotten the one before.
    @Test("sending: a member that soon needs another snapshot is logged, once per snapshot")
    func repeats() throws {
        let lines = LoggedLines()
        let repeats = RepeatedSnapshotDetector(lines.logger)
        func ask(_ index: UInt64, wanted: [UInt32] = [], minute: UInt64) throws {
            var state = StoreState.empty
            state.index = index
            state.pageCount = 9
            let have = try #require(SnapshotBaseline(state, wanted: wanted))
            repeats.requested(have, by: 0xb2, at: Tick(milliseconds: minute * 60_000))
        }
        // Given a member that was sent a snapshot
        try ask(5, minute: 0)
        repeats.sent(100, to: 0xb2, at: Tick(milliseconds: 60_000))
        // When it could not use it, or has lost pages, then nothing is logged
        try ask(5, minute: 2)
        try ask(100, wanted: [3], minute: 2)
        #expect(lines.all.isEmpty)
        // But it is logged when it installed it and lags again; a retry is not logged twice
        try ask(100, minute: 3)
        try ask(130, minute: 4)
        #expect(lines.all.count == 1)
        #expect(lines.all.first?.hasSuffix("member=b2 since the last=120s") == true)
        // And not when it had kept up for long
        repeats.sent(200, to: 0xb2, at: Tick(milliseconds: 300_000))
        try ask(900, minute: 60)
        #expect(lines.all.count == 1)
    }

    // Without this, only another fetch or the next start looks there: the space of the pages is gone until then.
    @Test("fetch: leftovers of a failed fetch are deleted once the member catches up from the log")
    func leftover() throws {
        let leader = try ReplicaRig.started()
        for number in 0..<10 { _ = leader.ask(.put("k\(number)", "v")) }
        let member = try ReplicaRig.started()
        let staged = try stage(leader, at: member)
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let metrics = PeerMetrics()
        let exchange = SnapshotExchange(
            pages: member.pages, log: member.log, disk: member.disk,
            directory: ReplicaRig.directory, metrics: metrics, bytesPerSecond: 0,
            logger: Self.logger, notify: { _ in }, completed: {})
        let network = PeerNetwork(
            identity: PeerIdentity(clusterID: 0xc1, memberID: 0xa1, name: "m"), group: group,
            tls: nil, inbox: ReplicaInbox(status: SharedStatus()),
            directory: PeerDirectory(
                [], ownID: 0xa1, isBootstrapping: false, status: SharedStatus()),
            snapshots: exchange, metrics: metrics, logger: Self.logger, removed: {})
        // Given a fetch that finds nobody
        #expect(exchange.fetch(from: 2, urls: [], corruption: nil, over: network))
        #expect(try member.disk.exists("data/incoming/manifest"))
        // When the log brings the member further, and a checkpoint is written
        for number in 0..<20 { _ = member.ask(.put("k\(number)", "v")) }
        while try !member.checkpointStep(pages: 64) { member.settle() }
        #expect(member.pages.checkpointState.index > staged)
        // Then nothing is left
        let end = MonotonicClock.nanoseconds + patienceNanoseconds
        while try !member.disk.list("data/incoming").isEmpty, MonotonicClock.nanoseconds < end {
            usleep(10_000)
        }
        #expect(try member.disk.list("data/incoming").isEmpty)
        // And another fetch may begin
        #expect(exchange.fetch(from: 2, urls: [], corruption: nil, over: network))
        exchange.stop()
        try group.syncShutdownGracefully()
    }
}
