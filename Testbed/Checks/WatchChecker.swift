// WatchChecker.swift: checks that a client learns of the changes that the testbed makes to watched keys.
// Belongs here: that check, and the diagnosis of a missed change. Never here: making changes (Injector.swift).
// A client has learned of a change once it has received its event, or has read the key at that revision or later.

import Calls
import Etcd
import EtcdResponses
import SimulationShared

final class WatchChecker: Checker {
    private struct Change {
        let key: Bytes
        let revision: Int64
        /// The watch that is expected to deliver the change.
        let watch: Watch
        let time = Moment.now

        var text: String {
            "At \(time.text) the testbed changed \(key.text), at revision \(revision)."
        }
    }

    /// A client that reads a changed key this many times is assumed to have switched to polling.
    private static let pollsMin = 3

    private let reporter: Reporter
    /// The live watches and those that ended since the last fault began, oldest first.
    private var watches: [Watch] = []
    /// By stream, the create requests without a response.
    private var requests: [ObjectIdentifier: [WatchCreateRequest]] = [:]
    /// The keys that were read since the last fault began.
    private var reads: [KeyBounds: (revision: Int64, count: Int)] = [:]
    private var changes: [Change] = []
    private var isAfterRestore = false

    init(_ reporter: Reporter) { self.reporter = reporter }

    /// The watches that would see a change that the testbed makes.
    var live: [Watch] { watches.filter { $0.end == nil && !$0.ignoresPuts } }

    var expectation: String? { changes.first.map { "learn of a change to \($0.key.text)" } }

    func expect(_ key: Bytes, at revision: Int64, for watch: Watch) {
        changes.append(Change(key: key, revision: revision, watch: watch))
    }

    /// Forgets what the client has seen, because revision numbers are reused after a restore.
    func revisionsRolledBack() {
        (reads, changes, isAfterRestore) = ([:], [], true)
        for watch in watches { watch.delivered = 0 }
    }

    func forget() { (watches, reads, changes) = ([], [:], []) }

    // MARK: observing

    func observe(_ observation: Observation) {
        let call = observation.call
        guard call.method == .watch else { return }
        let streamWatches = watches.lazy.filter { $0.call === call && $0.end == nil }
        switch observation {
        case .request(_, let message):
            switch WatchRequest(valid: message) {
            case .create(let request): requests[ObjectIdentifier(call), default: []].append(request)
            case .cancel(let request):
                streamWatches.first { $0.id == request.watchID }?.finish(.byClient)
            default: break
            }
        case .response(_, let message):
            if let response = DecodedWatchResponse(valid: message) { handle(response, of: call) }
        case .ended(_, let ending):
            requests[ObjectIdentifier(call)] = nil
            for watch in streamWatches {
                watch.finish(ending == .canceled ? .byClient : .failed("the stream \(ending.text)"))
            }
        }
    }

    private func handle(_ response: DecodedWatchResponse, of call: Call) {
        let stream = ObjectIdentifier(call)
        if response.created {
            guard let request = requests[stream]?.first else { return }
            requests[stream]?.removeFirst()
            let watch = Watch(
                request, id: response.watchID, revision: response.revision, call: call)
            watches.append(watch)
            if response.canceled { watch.finish(.failed("the member refused it")) }
            return
        }
        for watch in watches where watch.call === call && watch.end == nil {
            guard response.watchID == watch.id || response.watchID == -1 else { continue }
            if response.compactRevision > 0 {
                watch.finish(.compacted)
            } else if response.canceled {
                watch.finish(.failed("the member canceled it"))
            } else {
                let revision = response.events.last?.kv?.modRevision ?? response.revision
                watch.delivered = max(watch.delivered, revision)
            }
        }
    }

    func observe(_ execution: Execution, of call: Call) {
        guard reporter.journal.isFaultActive || !changes.isEmpty else { return }
        for case (.range(let request), .range(let response)) in execution.steps
        where !request.countOnly {
            var bounds = KeyBounds(key: request.key, rangeEnd: request.rangeEnd)
            let isInOrder = request.sortTarget == .key && request.sortOrder != .descend
            if response.more, isInOrder, let last = response.kvs.last {
                bounds = KeyBounds(start: request.key, end: .before(Bytes(last.key.array + [0])))
            }
            let revision = request.revision > 0 ? request.revision : execution.revision
            let known = reads[bounds] ?? (0, 0)
            reads[bounds] = (max(known.revision, revision), known.count + 1)
        }
    }

    // MARK: evaluating

    private func readCount(_ change: Change) -> Int {
        reads.filter { $0.key.contains(change.key) && $0.value.revision >= change.revision }
            .reduce(0) { $0 + $1.value.count }
    }

    private func isLearned(_ change: Change) -> Bool {
        readCount(change) > 0
            || watches.contains {
                $0.bounds.contains(change.key) && $0.start <= change.revision
                    && change.revision <= $0.delivered
            }
    }

    /// The watch that a change was made for, followed by the watches that replaced it.
    private func lineage(_ change: Change) -> [Watch] {
        let first = change.watch
        return [first]
            + watches.filter {
                $0.created > first.created && $0.bounds.contains(change.key)
                    && (first.isBroken || $0.bounds == first.bounds)
            }
    }

    /// Whether a watch starts above every revision seen since a restore, which a lagging member cannot explain.
    private func waitsForLostRevision(_ watch: Watch) -> Bool {
        guard isAfterRestore, watch.end == nil, watch.startsInFuture else { return false }
        let seen =
            reads.values.map { $0.revision }
            + watches.filter { !$0.startsInFuture }.map { $0.delivered }
        return watch.delivered < watch.start && seen.allSatisfy { $0 < watch.start - 1 }
    }

    /// Whether the client has learned of the change, and will also learn of the next one.
    private func hasRecovered(from change: Change) -> Bool {
        guard isLearned(change) else { return false }
        // A watch of one key often waits for just one change, which a read may show as well.
        guard change.watch.bounds.end != .single, readCount(change) < Self.pollsMin else {
            return true
        }
        return lineage(change).last.map { !$0.isBroken && !waitsForLostRevision($0) } ?? true
    }

    func evaluate() {
        changes.removeAll { change in
            if hasRecovered(from: change) { return true }
            guard reporter.journal.isOverdue(since: change.time) else { return false }
            diagnose(change)
            return true
        }
        guard changes.isEmpty, !reporter.journal.isFaultActive else { return }
        watches.removeAll { $0.end != nil }
        (reads, isAfterRestore) = ([:], false)
    }

    private func diagnose(_ change: Change) {
        let all = lineage(change)
        let (first, grace) = (change.watch, durationText(reporter.journal.grace))
        let begin = [first.text, change.text]
        let unread = "It did not read the key within \(grace)."
        if !isLearned(change), let next = all.first(where: { $0.start > change.revision }) {
            if next.startsInFuture {
                let behind = "The cluster was then only at revision \(next.headerRevision)."
                reporter.report(.futureRevision, begin + [next.text, behind, unread])
            } else if let refused = all.first(where: { $0.end?.cause == .compacted }) {
                reporter.report(.noListAfterCompaction, begin + [refused.text, next.text, unread])
            } else {
                reporter.report(.watchGap, begin + [next.text, unread])
            }
        } else if let last = all.last, waitsForLostRevision(last) {
            let end =
                "It read the key, but kept that watch, although the cluster was at revision \(last.headerRevision)."
            reporter.report(.futureRevision, begin + [last.text, end])
        } else if let last = all.last, last.isBroken {
            var end = ["After \(grace) with a healthy cluster, it had no watch of the key."]
            // The client may have canceled the watch while disconnected, so a move to other keys is only a suspicion.
            let known = Set(watches.filter { $0.created <= change.time }.map { $0.bounds })
            let other = watches.first { !known.contains($0.bounds) }
            if let other {
                end.append("It may have finished with it, and moved on to \(other.bounds.text).")
            }
            reporter.report(
                .watchNotResumed, begin + (last === first ? [] : [last.text]) + end,
                isSuspicion: other != nil)
        }
    }

    /// Returns a live watch on `connection` that has not delivered an expected change, with the evidence.
    func stuckWatch(on connection: Connection) -> (watch: Watch, evidence: [String])? {
        changes.first {
            $0.watch.call.connection === connection && $0.watch.end == nil && !isLearned($0)
        }.map { ($0.watch, [$0.watch.text, $0.text]) }
    }
}
