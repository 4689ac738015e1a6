// TestRecord.swift: what was checked in one test; a run that marks no tests has a single record.
// Belongs here: the results. Never here: the verdict (Report.swift).

import Etcd
import SimulationShared

final class TestRecord {
    let began = Moment.now
    /// Nil unless the program has named the test.
    var name: String?
    /// Whether the program has asked for this test's verdict.
    var hasVerdict = false
    var faults: [Fault] = []
    var findings: [Finding] = []
    var remarks: [String] = []
    /// The latest key that the testbed has created in an empty range.
    var inventedKey: Bytes?
    var passed: Set<Rule> = []
    /// The rules that were violated, but are named in `--ignore`.
    var ignored: Set<Rule> = []
    /// Why a check of each rule could not be decided.
    var undecided: [Rule: String] = [:]
    /// What the program has used.
    var features: Set<Feature> = []
    /// The keys, or the prefixes of the queues, of the locks that the program has asked for.
    var lockNames: Set<Bytes> = []

    /// Whether a watch of these keys is a candidate's wait for a lock.
    func isLock(_ bounds: KeyBounds) -> Bool {
        bounds.end == .single && lockNames.contains { bounds.start.array.starts(with: $0.array) }
    }
}
