// UpdateChecker.swift: checks that a read-modify-write does not overwrite a change that came in between.
// Belongs here: finding such writes, and judging them. Never here: making the change (Injector+Races.swift).

import Etcd
import EtcdResponses
import SimulationShared

final class UpdateChecker: Checker {
    private struct Conflict {
        let key: Bytes
        let revision: Int64
        let time = Moment.now
        var wasRefused = false
    }

    private static let readsMax = 100

    private let journal: Journal
    /// The latest reads, oldest first, with the keys that they found.
    private var reads: [(bounds: KeyBounds, found: Set<Bytes>, time: Moment)] = []
    private var conflict: Conflict?

    init(_ journal: Journal) { self.journal = journal }

    var expectation: Expectation? {
        conflict.map { Expectation(rule: .lostUpdate, action: "update \($0.key.text)") }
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

    func changed(_ key: Bytes, at revision: Int64) {
        conflict = Conflict(key: key, revision: revision)
    }

    func forget() { (reads, conflict) = ([], nil) }

    func observe(_ observation: Observation) {}

    func observe(_ execution: Execution, of call: Call) {
        for case (.range(let request), .range(let response)) in execution.steps {
            let bounds = KeyBounds(key: request.key, rangeEnd: request.rangeEnd)
            let found = Set(response.kvs.prefix(Self.readsMax).map { $0.key })
            reads = reads.suffix(Self.readsMax) + [(bounds, found, .now)]
        }
        reads.removeAll { $0.bounds.end == .single && execution.wrote($0.bounds.start) }
        guard let conflict, execution.revision >= conflict.revision else { return }
        guard execution.wrote(conflict.key) else {
            if call.writtenKeys.contains(conflict.key) { self.conflict?.wasRefused = true }
            if self.conflict?.wasRefused == true, execution.read(conflict.key) { pass() }
            return
        }
        // The testbed keeps the value, so an exact comparison of it may rightly succeed.
        if execution.succeeded, call.swaps(conflict.key) { return pass() }
        let evidence = [
            "It read \(conflict.key.text), which the testbed then changed at revision \(conflict.revision).",
            "At \(Moment.now.text) it overwrote that change, at revision \(execution.revision).",
        ]
        let comparesOtherKeys = call.txn?.compare.contains { $0.key != conflict.key } == true
        journal.report(.lostUpdate, in: call.client, evidence, isSuspicion: comparesOtherKeys)
        self.conflict = nil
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
