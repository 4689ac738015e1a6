// Injector+Views.swift: the changes that a view has to show, and the faults `busy` and `stale`.
// Belongs here: their steps and proofs. Never here: names and values (TestKeys.swift), verdicts (ViewChecker.swift).

import Etcd
import SimulationShared

extension Injector {
    private typealias Step = (what: String, transactions: [[TestKeys.Change]])

    private static let busySteps: [Step] = [
        ("a put", [[.create()], [.create()], [.create()], [.update()]]),
        ("a deletion", [[.deleteOldest]]),
        ("a transaction", [[.update(), .deleteOldest, .create(), .create(), .create()]]),
        ("an empty value", [[.update(bytes: 0)], [.create(bytes: 0)]]),
        ("a key that existed for a moment", [[.create()], [.deleteNewest], [.create()]]),
        (
            "a burst of 300 writes",
            Array(repeatElement([[.create()], [.create()], [.deleteOldest]], count: 100).joined())
        ),
        ("a value of 512 KiB", [[.create(bytes: 512 << 10)], [.create()]]),
    ]

    /// Judges a view that has just been printed.
    func judge(view text: [UInt8], of copy: Copy?) async throws {
        let view = program.view(of: copy)
        if try await history.update(from: cluster.admin) { view.judge(text, by: history) }
    }

    /// Gives each followed range keys that a fault can change and delete, and lets the views show them.
    func prepareViews() async throws {
        guard !program.views.isEmpty else { return }
        try await wait(atMost: journal.grace) { !program.followed.ranges.isEmpty }
        let ranges = program.followed.writableRanges.filter { !testKeys.hasWritten(in: $0) }
        try await write([[.create(), .create()]], in: ranges, "new keys", under: nil)
        try await wait(atMost: journal.grace) { areViewsCurrent }
    }

    /// Changes, deletes and creates keys, since a view cannot show that a key was written with the same value.
    func changeViewedKeys() async throws {
        guard !program.views.isEmpty else { return }
        try await write(
            [[.update(), .deleteOldest, .create()]], in: program.followed.writableRanges,
            "a transaction during the fault", under: journal.cause)
    }

    /// Deletes the keys that the testbed has named.
    func deleteTestKeys() async throws {
        try await commit(testKeys.ranges.map { testKeys.deleteAll(in: $0) })
    }

    private var areViewsCurrent: Bool {
        program.views.values.allSatisfy { $0.expectations.isEmpty }
    }

    private func write(
        _ transactions: [[TestKeys.Change]], in ranges: [KeyBounds], _ what: String,
        under fault: Fault?
    ) async throws {
        var requests: [[RequestOp]] = []
        for changes in transactions {
            for range in ranges {
                requests.append(try await testKeys.operations(changes, in: range))
            }
        }
        // A burst has to arrive at once, however slowly the testbed writes.
        let watches = transactions.count > 10 ? liveWatches.map { $0.call } : []
        for call in watches { call.connection.hold = .stream(call) }
        defer { for call in watches { call.connection.release() } }
        guard let revision = try await commit(requests) else { return }
        journal.note("the testbed writes \(what), up to revision \(revision)")
        for view in program.views.values { view.expect(what, at: revision, under: fault) }
    }

    /// Returns the last revision; nil without operations.
    @discardableResult
    private func commit(_ transactions: [[RequestOp]]) async throws -> Int64? {
        let transactions = transactions.filter { !$0.isEmpty }
        return transactions.isEmpty ? nil : try await cluster.admin.commit(transactions)
    }

    private func writableRanges() async throws -> [KeyBounds] {
        try await find("watch or list of keys that the testbed may write") {
            program.followed.writableRanges.isEmpty ? nil : program.followed.writableRanges
        }
    }

    /// Each step is judged before the next, whose writes could repair the view.
    func busy(_ fault: Fault) async throws {
        let ranges = try await writableRanges()
        let watches = liveWatches.filter { ranges.contains($0.bounds) }
        let lanes = proxy.clients.suffix(1).map { $0.lane }
        begin(fault, lanes: lanes)
        for (index, step) in Self.busySteps.enumerated() where !journal.hasFinding(under: fault) {
            if index > 0 { journal.beginFault(fault, lanes: lanes) }
            try await write(step.transactions, in: ranges, step.what, under: fault)
            journal.endFault()
            fault.proof =
                "took \(index + 1) of \(Self.busySteps.count) steps"
            try await wait { areViewsCurrent }
            if journal.test.undecided[.staleView] != nil { break }
        }
        if let revision = try await commit(ranges.map { testKeys.deleteAll(in: $0) }) {
            for view in program.views.values where !journal.hasFinding(under: fault) {
                view.expect("the deletion of a range", at: revision, under: fault)
            }
            try await wait { areViewsCurrent }
        }
        // The program may have replaced a watch meanwhile.
        let current = watches.map { old in
            liveWatches.last { $0.bounds == old.bounds && $0.call.client === old.call.client }
                ?? old
        }
        try await expectChanges(of: current)
    }

    /// Leaves the program only a member that lacks changes which the program has seen, and is in an older term.
    func stale(_ fault: Fault) async throws {
        guard !program.views.isEmpty else { throw Miss(reason: "it needs --view") }
        _ = try await writableRanges()
        let used = try await member(for: fault)
        let behind = cluster.members[(used.index + 1) % cluster.members.count]
        let others = cluster.members.filter { $0 !== behind }
        begin(fault, lanes: [behind.index])
        cluster.isolate(behind)
        try await awaitLeaderLoss(on: behind, interrupting: cluster.members)
        try await cluster.admin.beginTerm()
        try await changeViewedKeys()
        guard try await wait(atMost: journal.grace, until: { areViewsCurrent }) else {
            throw Miss(reason: "the view did not show the changes that \(behind.name) lacked")
        }
        proxy.reject(others)
        defer { proxy.reject([]) }
        interception = { $0.connection.member === behind && $0.method != .authenticate }
        _ = try await find("request to \(behind.name), which was behind") {
            interception == nil && interceptedCount == 0 ? behind : nil
        }
        fault.proof = "left the program only \(behind.name), which lacked changes that it had seen"
        try await sleep(microseconds: fault.duration ?? journal.grace / 3)
        journal.pass(.viewRegressed)
        try await changeViewedKeys()
    }
}
