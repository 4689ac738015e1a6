// Injector+Targets.swift: what a fault acts on, and the steps that faults share.
// Belongs here: finding connections, members and watches, and changing keys. Never here: triggers (Injector.swift).

import Etcd
import SimulationShared

extension Injector {
    /// Polls `search` until it returns a target; throws `Miss` after the grace period.
    func find<Target>(_ what: String, _ search: () -> Target?) async throws -> Target {
        var target: Target?
        try await wait(atMost: journal.grace) {
            target = search()
            return target != nil
        }
        guard let target else {
            throw Miss(
                reason: "the program had no \(what)"
                    + (journal.tests.count > 1 ? " that began in this test" : ""))
        }
        return target
    }

    /// The call that triggered the fault, and the most recent call with the same kind of event.
    private func calls(of fault: Fault) -> [Call] {
        [fault.call, latest[fault.event]].compactMap { $0 }
    }

    /// The open connection most closely related to the fault's trigger.
    ///
    /// If the trigger is the generic `request` event, a connection with a watch or keepalive stream is preferred.
    func closestConnection(to fault: Fault) -> Connection? {
        var calls = calls(of: fault)
        if fault.event == .request {
            let streams = proxy.connections.flatMap { $0.calls.values }.filter {
                $0.method == .leaseKeepAlive
            }
            calls = liveWatches.map { $0.call } + streams + calls.reversed()
        }
        return calls.map { $0.connection }.first { $0.isOpen } ?? proxy.connections.last
    }

    func connection(for fault: Fault) async throws -> Connection {
        try await find("open connection") { closestConnection(to: fault) }
    }

    /// The member that the program uses, even if it closes its connections after each request.
    func member(for fault: Fault) async throws -> Member {
        guard proxy.connections.isEmpty, let call = calls(of: fault).last,
            call.client.isAlive || call.began.age < journal.grace
        else {
            return try await connection(for: fault).member
        }
        return call.connection.member
    }

    func watch(for fault: Fault) async throws -> Watch {
        try await find("watch") { liveWatches.first { $0.call === fault.call } ?? liveWatches.last }
    }

    var liveWatches: [Watch] { program.watches.live }

    // MARK: common steps

    /// The maximum watches or leases on which one fault acts, since client requests may be paused meanwhile.
    static let targetsMax = 50

    /// Marks the moment from which a fault has effects.
    func begin(_ fault: Fault, lanes: [Int]) {
        guard fault.began == .never else { return }
        fault.began = .now
        raced = []
        journal.beginFault(fault, lanes: lanes)
        if fault.kind.disruptsRequests { program.progress.interrupt(by: fault) }
    }

    /// Changes a key in a range, on all available members.
    func change(_ bounds: KeyBounds) async throws -> (key: Bytes, revision: Int64) {
        journal.pendingWrites += 1
        defer { journal.pendingWrites -= 1 }
        let change = try await cluster.admin.touch(bounds, value: testKeys.firstValue)
        if cluster.admin.created[change.key] == Administrator.value {
            journal.test.inventedKey = change.key
        }
        await awaitChange(to: change.key, at: change.revision)
        return change
    }

    /// Like `change`, but creates no key; nil if the range has none.
    func changeExistingKey(in bounds: KeyBounds) async throws -> (key: Bytes, revision: Int64)? {
        journal.pendingWrites += 1
        defer { journal.pendingWrites -= 1 }
        guard let key = try await cluster.admin.lastKey(in: bounds),
            let revision = try await cluster.admin.rewrite(key)
        else { return nil }
        await awaitChange(to: key, at: revision)
        return (key, revision)
    }

    private func awaitChange(to key: Bytes, at revision: Int64) async {
        journal.note("the testbed changes \(key.text) at revision \(revision)")
        await cluster.admin.awaitReplication()
    }

    /// Makes the changes that the program's watches and views have to show, and returns the last revision.
    @discardableResult
    func changeKeys(of watches: [Watch]) async throws -> Int64 {
        try await changeViewedKeys()
        return try await expectChanges(of: watches)
    }

    /// Changes a key in each watch's range, expects the program to learn of the change, and returns the last revision.
    @discardableResult
    func expectChanges(of watches: [Watch]) async throws -> Int64 {
        let test = journal.test
        var changes: [KeyBounds: (key: Bytes, revision: Int64)] = [:]
        for watch in watches.suffix(Self.targetsMax) {
            let made =
                if let known = changes[watch.bounds] { known } else {
                    try await change(watch.bounds)
                }
            changes[watch.bounds] = made
            if test === journal.test, journal.cause != nil {
                program.watches.expect(made.key, at: made.revision, for: watch)
            }
        }
        return changes.values.map { $0.revision }.max() ?? 0
    }
}
