// LifetimeTests.swift: a member's resources are freed when it restarts within its process.
// Belongs here: lifetimes of a whole member. Never here: behaviour.
// Why: a member that installed a snapshot starts again in place, and the simulator starts thousands.

import SimulationDisk
import Storage
import Testing

@testable import Member
@testable import MemberTestSupport
@testable import Server

@Suite struct LifetimeTests {
    @Test("lifetime: nothing of a member is left when it is released")
    func member() throws {
        weak var replica: Replica?
        weak var pages: PageStore?
        weak var log: LogStore?
        do {
            let rig = try ReplicaRig.started()
            for number in 0..<50 { _ = rig.ask(.put("k\(number)", "v")) }
            while try !rig.checkpointStep(pages: 64) { rig.settle() }
            #expect(try rig.content().keys.count == 50)
            replica = rig.replica
            pages = rig.pages
            log = rig.log
            #expect(replica != nil && pages != nil && log != nil)
        }
        #expect(replica == nil)
        #expect(pages == nil)
        #expect(log == nil)
    }

    @Test("lifetime: nothing of a node is left when it has served clients and stopped")
    func node() throws {
        weak var pages: PageStore?
        weak var metrics: Metrics?
        do {
            let running = try RunningNode()
            pages = running.node.pages
            metrics = running.node.metrics
            // A stream that needs a leader is looked after until long after its end.
            let client = try running.client()
            client.post(
                "/v3/watch", #"{"create_request":{"key":"aw=="}}"#,
                headers: "grpc-metadata-hasleader: true\r\n")
            #expect(client.read().contains("200 OK"))
            running.node.stop()
        }
        #expect(pages == nil)
        #expect(metrics == nil)
    }
}
