// PictureTests.swift: the trace and the picture tell what became of messages, and which machines are broken.
// Belongs here: lines, rows, shapes. Never here: what a run finds (SeedTests.swift).

import Foundation
import Testing

@testable import Simulation
@testable import SimulationShared

@Suite("picture")
struct PictureTests {
    private func scenario() throws -> Scenario {
        try ScenarioParser.parse(
            "members 3\nduration 6s\nworkload kv think=30ms", file: "picture.txt")
    }

    @Test("trace: messages are followed to their arrival, or to what kept them from it")
    func messages() throws {
        let world = World(setup: Swarm.setup(try scenario(), seed: 1), keepsLines: true)
        defer { world.release() }
        world.bootstrap()
        world.run(until: Moment(microseconds: .seconds(10)))
        let leader = try #require(world.clients.operators.leader?.machine)
        let first = (leader + 1) % 3
        let second = (leader + 2) % 3
        world.network.filters[Network.pathIndex(leader, first)] = MessageFilter.allCases
        world.network.block(from: leader, to: second, resets: false)
        world.run(until: Moment(microseconds: .seconds(11)))
        world.network.unblock(from: leader, to: second)
        world.run(until: Moment(microseconds: .seconds(12)))

        let lines = world.trace.lines
        #expect(lines.contains { $0.kind == .filtered && $0.first == UInt64(first) })
        let held = try #require(lines.first { $0.kind == .heldBack })
        #expect(held.node == leader && held.first == UInt64(second))
        #expect(lines.contains { $0.kind == .arrived && $0.message == held.message })
        let sent = lines.filter { $0.kind == .message }
        for arrival in lines where arrival.kind == .arrived {
            let message = sent[Int(arrival.message) - 1]
            #expect(message.message == arrival.message && message.time < arrival.time)
            #expect(message.node == Int(arrival.first) && Int(message.first) == arrival.node)
        }

        let html = Picture.html(of: world)
        #expect(html.contains("#\(held.message), held back</text>"))
        #expect(html.contains("dropped by a message filter</text>"))
    }

    @Test("picture: it leads to the moment at which a rule broke, not to where that was found")
    func broken() throws {
        let moment = Moment(microseconds: .seconds(3))
        let world = SimulationRun.world(try scenario(), seed: 1, keepsLines: true) { world in
            world.schedule(at: moment) { [unowned world] in world.note("a word of mine", on: 1) }
            world.checks.append { _, _ in Failure(rule: "mine", text: "<broke>", at: moment) }
        }
        #expect(world.failure?.rule == "mine" && world.now > moment)
        let html = Picture.html(of: world)
        for text in [
            "href='#quiet-broken'", "id='quiet-broken'", "id='whole-broken'", "class='reign'",
            "3.000000</text>", "n1 own 0 0 a word of mine</text>", "mine: &lt;broke&gt;</text>",
            "lines from long after the violation are omitted", " heartbeat #",
        ] {
            #expect(html.contains(text), "\(text)")
        }
        // Calls say what they are about, and heartbeats are in the second view alone.
        #expect(html.contains("operations=0 "))
        let quiet = html.components(separatedBy: "<section id='whole'>")[0]
        #expect(!quiet.contains(" heartbeat #") && quiet.contains("accepted"))
    }

    @Test("picture: a machine that is broken for good is so until all is mended")
    func brokenForGood() throws {
        let world = SimulationRun.world(try scenario(), seed: 1, keepsLines: true)
        #expect(world.failure == nil, "\(world.failure?.text ?? "")")
        let lines = world.trace.lines
        let healings = lines.filter { $0.kind == .healed }.map(\.time)
        let whole = PictureRows(lines, bands: world.plan.bands, linesMax: lines.count)
        #expect(whole.earlierCount == 0)
        #expect(whole.bands.map(\.name) == ["brokenForGood"])
        #expect(whole.bands.flatMap { [$0.from, $0.to] } == healings)

        // As if the run had ended with the phase of liveness: who is broken shows, however little is drawn.
        let healed = try #require(lines.lastIndex { $0.kind == .healed })
        let end = PictureRows(Array(lines[..<healed]), bands: world.plan.bands, linesMax: 3)
        #expect(end.events.prefix(end.earlierCount).map(\.kind) == [.fault, .fault])
        #expect(end.events.first?.text == "brokenForGood")
    }
}
