// TreeRecorder.swift: records changes to the API v2 tree and triggers key expiry on members.
// Belongs here: the background work of API v2, and the record of changes. Never here: clients.
// Changes are recorded during the run, because members keep only the last thousand and a run produces more.

import Storage

@testable import Member
@testable import Services
@testable internal import V2Store

/// Polls all members, and records each change at the first poll that finds it on any of them.
final class TreeRecorder: SimulatedClient {
    private unowned(unsafe) let world: World
    private var next: Int64 = 0
    /// Each machine's key expiry ticker, with the number of the process it belongs to.
    private var tickers: [Int: (process: Int, ticker: V2Ticker)] = [:]
    let isBusy = false

    /// The polling interval; the checker detects a key that expires early by more than this.
    private static let interval: UInt64 = .milliseconds(50)

    init(world: World) {
        self.world = world
    }

    func start() { poll() }

    /// Does nothing, because keys keep expiring after the clients stop.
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
        guard router.context.status.published.totalBytes > 0 else { return }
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
            // Another member has the same events, and read errors are checked elsewhere.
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
