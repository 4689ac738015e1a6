// ViewChecker.swift: checks that a program's copy of the keys converges on the store, and never goes back in time.
// Belongs here: comparing the views of one copy of the program. Never here: their formats (ViewText.swift).
// Each key is judged on its own, so a view may lag behind a store that never rests.

import Etcd
import SimulationShared

final class ViewChecker: Checker {
    /// A key whose present state the view does not show.
    private struct Lag {
        /// The revision of the state that the view has to reach.
        let revision: Int64
        var symptom = ""
        let time = Moment.now
    }

    /// Whether `--view` supplies the views, and not a test, whose views end with it.
    var outlastsTests = false

    private let journal: Journal
    private let followed: FollowedKeys
    private let client: () -> Client
    private var epoch = 0
    /// The revision of the newest state that the view has shown of each key.
    private var reached: [Bytes: Int64] = [:]
    private var lags: [Bytes: Lag] = [:]
    /// The keys that went back in the last view; one such view may have been read while it was written.
    private var regressed: Set<Bytes> = []
    /// The ranges of which the view has shown a key; it need not print the others.
    private var shownRanges: Set<KeyBounds> = []
    /// The keys that the view has shown correctly.
    private var provenKeys: Set<Bytes> = []
    private var showsOwnKeys = false
    private var showsValues = false
    /// The testbed's latest change, until the view has it.
    private var awaited: (revision: Int64, what: String, fault: Fault?, time: Moment)?
    /// Why there is no view at present.
    private var failure: String?

    init(_ journal: Journal, _ followed: FollowedKeys, client: @escaping () -> Client) {
        self.journal = journal
        self.followed = followed
        self.client = client
    }

    var expectations: [Expectation] {
        awaited.map { [Expectation(rule: .staleView, action: "show \($0.what) in its view")] } ?? []
    }

    /// The evidence that the view lacks the testbed's latest change; nil if it has it, or cannot be judged.
    var lateness: String? {
        awaited.flatMap { shownRanges.isEmpty ? nil : "Its view did not show \($0.what)." }
    }

    /// - Parameter fault: the fault that the change tests; nil if it only prepares one.
    func expect(_ what: String, at revision: Int64, under fault: Fault?) {
        awaited = (revision, what, fault, .now)
    }

    /// Forgets what the view has shown, as a restarted process has.
    func startOver() {
        reached = [:]
        lags = [:]
        regressed = []
    }

    func forget() {
        startOver()
        awaited = nil
        shownRanges = []
        provenKeys = []
        showsOwnKeys = false
        showsValues = false
    }

    func observe(_ observation: Observation) {}
    func observe(_ execution: Execution, of call: Call) {}

    /// Records that there is no view at present.
    func missed(because reason: String) { failure = reason }

    /// Judges a view that was printed before the history's last update.
    func judge(_ text: [UInt8], by history: StoreHistory) {
        if epoch != history.epoch { startOver() }
        epoch = history.epoch
        failure = nil
        let ranges = followed.ranges
        func read(prefixes: [[UInt8]]) -> [Bytes: Set<Fingerprint>] {
            ViewText(text) { name in
                prefixes.lazy.map { Bytes($0 + name) }.first { history.versions[$0] != nil }
            }.entries
        }
        var entries = read(prefixes: [[]])
        // Only a range without any full key may lack its prefix, since a value can look like such a name.
        let starts = ranges.filter {
            $0.end != .single && !entries.keys.contains(where: $0.contains)
        }
        .map { $0.start.array }
        if !starts.isEmpty {
            entries.merge(read(prefixes: starts + starts.map { $0 + "/".utf8 })) { full, _ in full }
        }
        shownRanges.formUnion(ranges.filter { entries.keys.contains(where: $0.contains) })
        if !showsValues, Self.hasStoredValue(entries, in: history) {
            showsValues = true
            showsOwnKeys = false
            provenKeys = []
        }
        let earlier = regressed
        regressed = []
        for (key, versions) in history.versions
        where shownRanges.contains(where: { $0.contains(key) }) {
            guard let old = compare(key, showing: entries[key], with: versions) else { continue }
            // A program may empty its view while it lists the keys again.
            if !entries.isEmpty { regressed.insert(key) }
            if earlier.contains(key), !entries.isEmpty { reportRegression(of: key, to: old) }
        }
        guard let (revision, _, fault, _) = awaited, revision <= history.revision,
            !shownRanges.isEmpty,
            !lags.contains(where: { $0.value.revision <= revision && isProven($0.key) }),
            fault != nil || showsOwnKeys
        else { return }
        if let fault { journal.pass(.staleView, under: fault) }
        if !showsValues {
            journal.addRemark(
                "The view shows no value as it is stored, so only its keys were judged.")
        }
        awaited = nil
    }

    private static func hasStoredValue(
        _ entries: [Bytes: Set<Fingerprint>], in history: StoreHistory
    ) -> Bool {
        entries.contains { key, values in
            history.versions[key, default: []].contains {
                $0.value != .empty && $0.value.map(values.contains) == true
            }
        }
    }

    /// Returns the version that the view shows, if it has shown a later one before.
    private func compare(
        _ key: Bytes, showing values: Set<Fingerprint>?, with versions: [StoreHistory.Version]
    ) -> StoreHistory.Version? {
        let matches = versions.filter { version in
            guard let values, let value = version.value else {
                return values == nil && version.value == nil
            }
            return !showsValues || values.contains(value)
        }
        if values != nil, !matches.isEmpty {
            provenKeys.insert(key)
            showsOwnKeys =
                showsOwnKeys || TestKeys.isOwn(key)
                || followed.ranges.contains(KeyBounds(start: key, end: .single))
        }
        // Equal values are ambiguous, so the oldest match counts as reached, and the newest as shown.
        let floor = reached[key] ?? 0
        reached[key] = matches.first { $0.revision >= floor }?.revision ?? floor
        let shown = matches.last?.revision ?? -1
        if shown >= lags[key]?.revision ?? 0 { lags[key] = nil }
        if let latest = versions.last, shown < latest.revision {
            let wrongValue =
                matches.isEmpty ? "had a value that it never had" : "had an older value"
            lags[key, default: Lag(revision: latest.revision)].symptom =
                values == nil ? "lacked it" : latest.value == nil ? "still had it" : wrongValue
        }
        return shown < floor ? matches.last : nil
    }

    /// Whether the view is known to print such a key, and does not leave it out by design.
    private func isProven(_ key: Bytes) -> Bool {
        provenKeys.contains(key) || showsOwnKeys && TestKeys.isOwn(key)
    }

    private func reportRegression(of key: Bytes, to old: StoreHistory.Version) {
        let state =
            old.value == nil ? "lacked that key" : "had the value of revision \(old.revision)"
        let evidence = [
            "Its view had shown \(key.text) as of revision \(reached[key] ?? 0).",
            "At \(Moment.now.text) it \(state) again, twice in a row.",
        ]
        journal.report(.viewRegressed, in: client(), evidence)
    }

    func evaluate() {
        let overdue = failure == nil ? lags.filter { journal.isOverdue(since: $0.value.time) } : [:]
        let proven = overdue.filter { isProven($0.key) }
        let oldest = (proven.isEmpty ? overdue : proven).min {
            $0.value.revision < $1.value.revision
        }
        if let (key, lag) = oldest {
            var evidence = [
                "The store changed \(key.text) at revision \(lag.revision).",
                "After \(journal.graceText) with a healthy cluster, the view \(lag.symptom).",
            ]
            if let awaited { evidence.append("The testbed's last change was \(awaited.what).") }
            if proven.isEmpty {
                evidence.append("It has never shown that key correctly, perhaps by design.")
            }
            journal.report(.staleView, in: client(), evidence, isSuspicion: proven.isEmpty)
            for key in overdue.keys { lags[key] = nil }
            if !proven.isEmpty || awaited?.fault == nil { awaited = nil }
        }
        // The lag of a key is noticed only with the next view, and so is overdue later than the change.
        guard let time = awaited?.time,
            journal.isOverdue(since: time, periods: failure == nil && !shownRanges.isEmpty ? 2 : 1)
        else { return }
        awaited = nil
        let reason =
            failure
            ?? "the view showed none of the keys that the program follows, as JSON or as KEY=VALUE"
        journal.leaveUndecided(.staleView, reason)
    }
}
