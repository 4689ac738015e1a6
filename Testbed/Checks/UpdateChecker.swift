// UpdateChecker.swift: checks that a read-modify-write does not overwrite a change that came in between.
// Belongs here: finding such writes, and judging them. Never here: making the change (Injector+Races.swift).

import Etcd
import SimulationShared

final class UpdateChecker: Checker {
    private struct Conflict {
        let key: Bytes
        let revision: Int64
        /// The write that was held back, and so was sent before the change.
        let call: Call
        let time = Moment.now
        var wasRefused = false
    }

    private static let readsMax = 100

    private let journal: Journal
    private let watches: WatchChecker
    /// The latest reads, oldest first, with the keys that they found.
    private var reads: [(bounds: KeyBounds, found: Set<Bytes>, revision: Int64, time: Moment)] = []
    private var conflict: Conflict?

    init(_ journal: Journal, _ watches: WatchChecker) {
        self.journal = journal
        self.watches = watches
    }

    var expectations: [Expectation] {
        guard let conflict else { return [] }
        return [Expectation(rule: .lostUpdate, action: "update \(conflict.key.text)")]
    }

    /// The key that a call writes after the program has read it; nil if there is none.
    func updatedKey(of call: Call) -> Bytes? {
        call.writtenKeys.first { key in
            guard let read = reads.last(where: { $0.bounds.contains(key) }),
                read.time.age < journal.grace
            else { return false }
            // A program that creates a key safely would go on to read a value that the testbed has invented.
            return read.found.contains(key) || read.bounds.end == .single && !call.compares(key)
        }
    }

    func changed(_ key: Bytes, at revision: Int64, before call: Call) {
        conflict = Conflict(key: key, revision: revision, call: call)
    }

    func forget() {
        reads = []
        conflict = nil
    }

    func observe(_ observation: Observation) {}

    func observe(_ execution: Execution, of call: Call) {
        for case (.range(let request), .range(let response)) in execution.steps {
            let bounds = KeyBounds(key: request.key, rangeEnd: request.rangeEnd)
            let found = Set(response.kvs.prefix(Self.readsMax).map { $0.key })
            let revision = request.revision > 0 ? request.revision : execution.revision
            reads = reads.suffix(Self.readsMax) + [(bounds, found, revision, .now)]
        }
        defer { reads.removeAll { $0.bounds.end == .single && execution.wrote($0.bounds.start) } }
        guard let conflict, execution.revision >= conflict.revision else { return }
        guard execution.wrote(conflict.key) else {
            if call.writtenKeys.contains(conflict.key) { self.conflict?.wasRefused = true }
            if self.conflict?.wasRefused == true, execution.read(conflict.key) { pass() }
            return
        }
        // The testbed keeps the value, so an exact comparison of it may rightly succeed.
        if execution.succeeded, call.swaps(conflict.key) { return pass() }
        if execution.succeeded, isSeen(conflict, before: call),
            call.boundsModRevision(of: conflict.key, writtenAt: execution.revision)
        {
            return pass()
        }
        let evidence = [
            "It read \(conflict.key.text), which the testbed then changed at revision \(conflict.revision).",
            "At \(Moment.now.text) it overwrote that change, at revision \(execution.revision).",
        ]
        let comparesOtherKeys = call.txn?.compare.contains { $0.key != conflict.key } == true
        journal.report(.lostUpdate, in: call.client, evidence, isSuspicion: comparesOtherKeys)
        self.conflict = nil
    }

    /// Whether the program had read the testbed's change, or received its event, when it made a call.
    private func isSeen(_ conflict: Conflict, before call: Call) -> Bool {
        guard call !== conflict.call else { return false }
        let wasRead = reads.contains {
            $0.bounds.contains(conflict.key) && $0.revision >= conflict.revision
                && $0.time <= call.began
        }
        return wasRead
            || watches.watches.contains { $0.hasDelivered(conflict.key, at: conflict.revision) }
    }

    private func pass() {
        journal.pass(.lostUpdate)
        conflict = nil
    }

    func evaluate() {
        guard let conflict, journal.isOverdue(since: conflict.time) else { return }
        journal.leaveUndecided(
            .lostUpdate,
            "the program did not read \(conflict.key.text) again after its write failed")
        self.conflict = nil
    }
}
