// TreeRecorder.swift: records changes to the API v2 tree and triggers key expiry on members.
// Belongs here: the background work of API v2, and the record of changes. Never here: clients.
// Members keep only the last thousand changes, and a run produces more.

import Storage

@testable import Member
@testable import Services

/// Records each change as soon as it is visible on any member.
final class TreeRecorder: SimulatedClient {
    private unowned(unsafe) let world: World
    private var next: Int64 = 0
    /// What looks for keys that are due, of the process of each machine; by place.
    private var tickers: [Int: (process: Int, ticker: V2Ticker)] = [:]
    let isBusy = false

    /// How often it looks; a key that ends earlier than this before its time is found out.
    private static let interval: UInt64 = .milliseconds(50)

    init(world: World) {
        self.world = world
    }

    func start() { poll() }

    /// Keys go on ending while nobody asks.
    func stop() {}

    private func poll() {
        for node in world.nodes {
            guard let process = node.process, process.servesClients,
                node.isRunning(at: world.now), let loop = process.loops.first
            else { continue }
            read(loop.router)
            guard tickers[node.machine]?.process != process.number else { continue }
            let ticker = V2Ticker(router: loop.router) { _ in }
            tickers[node.machine] = (process.number, ticker)
            ticker.run()
        }
        world.schedule(after: Self.interval) { [self] in poll() }
    }

    private func read(_ router: RequestRouter) {
        guard router.context.status.totalBytes > 0 else { return }
        do throws(StorageError) {
            _ = try router.context.store.read { (keys, _) throws(StorageError) in
                try respondingV2 { () throws(V2Failure) in
                    let reader = V2Reader(keys.tree)
                    let response = try reader.indexResponse()
                    guard response.index >= next else { return response }
                    try reader.forEachEvent(from: max(1, next)) { event in
                        note(event)
                        return true
                    }
                    return response
                }
            }
        } catch {
            // Another member shows the same, and this one is judged elsewhere.
        }
    }

    private func note(_ event: TreeEvent) {
        if next != 0, event.index != next { world.clients.tree.isIncomplete = true }
        next = event.index + 1
        world.clients.tree.events.append(
            TreeHistory.Event(
                index: event.index, body: event.body, seen: world.now.microseconds))
    }
}
