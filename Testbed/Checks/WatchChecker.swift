// WatchChecker.swift: checks that a client learns of the changes that the testbed makes to watched keys.
// Belongs here: following watches and reads. Never here: the decisions (WatchChecker+Diagnosis.swift).
// A client has learned of a change once it has received its event, or has read the key at that revision or later.

import Calls
import Etcd
import SimulationShared

final class WatchChecker: Checker {
    struct Change {
        let key: Bytes
        let revision: Int64
        /// The watch that is expected to deliver the change.
        let watch: Watch
        let fault: Fault?
        /// What the program knew, if the change was made in a window.
        let view: WatchWindows.View?
        /// Other processes that watch the key for themselves, and so cannot make up for this watch.
        var siblings: [Client] = []
        var time = Moment.now

        func concerns(_ client: Client) -> Bool {
            !siblings.contains { $0 === client } || !watch.call.client.isAlive
        }

        var text: String {
            let isBetweenPages = view?.pages?.change?.revision == revision
            let when = isBetweenPages ? "Between two pages of that list" : "At \(time.text)"
            return "\(when) the testbed changed \(key.text), at revision \(revision)."
        }
    }

    /// Bounds the cost of each message; older watches are kept only if a change concerns them.
    private static let watchesMax = 200
    private static let readsMax = 100

    let journal: Journal
    /// The live watches and those that ended since the last fault began, oldest first.
    private(set) var watches: [Watch] = []
    /// By stream, the create requests without a response.
    private var requests: [ObjectIdentifier: [WatchCreateRequest]] = [:]
    /// The latest reads of each range since the last fault began.
    private(set) var reads: [KeyBounds: [(revision: Int64, client: Client, time: Moment)]] = [:]
    private(set) var changes: [Change] = []
    /// After a restore, the revision of the first change to a watched key that it has rolled back.
    private(set) var firstLost: Int64?
    private var windows = WatchWindows()
    /// The ranges whose values the program needs, so that a list of only their keys does not bring it up to date.
    private var listedWithValues: Set<KeyBounds> = []
    /// Changes that were made in a window, by the keys that the program is about to watch.
    private var early: [KeyBounds: (time: Moment, change: (Watch) -> Change)] = [:]

    init(_ journal: Journal) { self.journal = journal }

    /// The watches that would see a change that the testbed makes.
    var live: [Watch] { watches.filter { $0.end == nil && !$0.ignoresPuts } }

    var expectations: [Expectation] {
        changes.map {
            Expectation(
                rule: Self.rule(testedBy: $0), action: "learn of a change to \($0.key.text)")
        }
    }

    static func rule(testedBy change: Change) -> Rule {
        switch change.fault?.kind {
        case .compact: .noListAfterCompaction
        case .restore: .futureRevision
        case .race: .watchGap
        default: change.watch.end == nil ? .noProgress : .watchNotResumed
        }
    }

    func expect(_ key: Bytes, at revision: Int64, for watch: Watch) {
        let siblings = watches.filter { $0.bounds.contains(key) }.map { $0.call.client }
        changes.append(
            Change(
                key: key, revision: revision, watch: watch, fault: journal.cause, view: nil,
                siblings: siblings.filter { $0 !== watch.call.client }))
    }

    /// Forgets what the client has seen, because revision numbers are reused after a restore.
    func revisionsRolledBack(firstLost: Int64) {
        reads = [:]
        changes = []
        self.firstLost = firstLost
        windows = WatchWindows()
        early = [:]
        for watch in watches { watch.delivered = 0 }
    }

    func forget() {
        watches = []
        reads = [:]
        changes = []
        windows = WatchWindows()
        early = [:]
        listedWithValues = []
    }

    // MARK: windows

    /// Whether a change that was made in a window has yet to be judged.
    var isRacing: Bool { !early.isEmpty || changes.contains { $0.view != nil } }

    /// The keys for which a call may leave a window; nil if the call does not continue a list or a watch.
    func window(before call: Call, since began: Moment) -> WatchWindows.Window? {
        // The program may take its start revision from another request than the list.
        var wanted = windows.takeList(before: call)
        var start = Int64(0)
        if call.method == .watch, case .create(let request) = WatchRequest(valid: call.request) {
            wanted = request.ignoresPuts ? nil : request.bounds
            start = request.startRevision
        } else if call.method == .range, let read = call.txn?.success.first?.bounds,
            live.contains(where: { $0.bounds == read && $0.created > began })
        {
            return .closed(read)
        } else if case .range(let request)? = call.txn?.success.first, !request.countOnly,
            let (list, earlier) = windows.pagedList(
                continuedBy: KeyBounds(key: request.key, rangeEnd: request.rangeEnd),
                of: call.client)
        {
            return list.change == nil && !isWatched(list.bounds, by: call.client)
                ? .betweenPages(earlier, list) : nil
        }
        guard let wanted, wanted.contains(wanted.start), early[wanted] == nil,
            !isWatched(wanted, by: call.client),
            !changes.contains(where: { wanted.contains($0.key) && !isLearned($0) }),
            let view = windows.view(of: wanted, for: call.client),
            view.isList || view.time.age < journal.grace,
            start == 0 || view.pages?.isUntested != true
        else { return nil }
        return start > 0 && start - 1 <= view.revision ? .closed(wanted) : .open(wanted, view)
    }

    private func isWatched(_ bounds: KeyBounds, by client: Client) -> Bool {
        live.contains {
            $0.bounds == bounds && client.mayContinue($0.call.client, from: $0.created)
        }
    }

    func changed(_ key: Bytes, at revision: Int64, betweenPagesOf list: PagedList) {
        list.change = (key, revision)
        // Another thread of the program may have read the key already.
        list.isChangeSeen = reads.contains { read in
            read.key.contains(key) && read.value.contains { $0.revision >= revision }
        }
    }

    func expectOfNextWatch(
        _ key: Bytes, at revision: Int64, in bounds: KeyBounds, after view: WatchWindows.View,
        _ fault: Fault
    ) {
        let time = Moment.now
        early[bounds] = (
            time,
            {
                Change(
                    key: key, revision: revision, watch: $0, fault: fault, view: view,
                    time: time)
            }
        )
    }

    /// Stops following the changes that the program has learned of, whatever becomes of its next watch.
    func dropLearnedChanges() { changes.removeAll(where: isLearned) }

    // MARK: observing

    func observe(_ observation: Observation) {
        let call = observation.call
        guard call.method == .watch else { return }
        let streamWatches = watches.filter { $0.call === call && $0.end == nil }
        defer {
            for watch in streamWatches where watch.end != nil && !watch.ignoresPuts {
                let view = WatchWindows.View(
                    bounds: watch.bounds, revision: watch.delivered, client: call.client,
                    isList: false)
                windows.record(view)
                windows.markSeen { watch.hasDelivered($0, at: $1) }
            }
        }
        switch observation {
        case .request(_, let message):
            switch WatchRequest(valid: message) {
            case .create(let request): requests[ObjectIdentifier(call), default: []].append(request)
            case .cancel(let request):
                streamWatches.first { $0.id == request.watchID }?.finish(.byClient)
            default: break
            }
        case .response(_, let message):
            if let response = ReceivedWatchResponse(valid: message) { handle(response, of: call) }
        case .ended(_, let ending):
            requests[ObjectIdentifier(call)] = nil
            for watch in streamWatches {
                watch.finish(ending == .canceled ? .byClient : .failed("the stream \(ending.text)"))
            }
        }
    }

    private func handle(_ response: ReceivedWatchResponse, of call: Call) {
        let stream = ObjectIdentifier(call)
        if response.created {
            guard let request = requests[stream]?.first else { return }
            requests[stream]?.removeFirst()
            let watch = Watch(
                request, id: response.watchID, revision: response.revision, call: call)
            watches.append(watch)
            if watches.count.isMultiple(of: Self.watchesMax), !journal.isChangingKeys {
                let needed = watches.dropLast(Self.watchesMax).filter { old in
                    changes.contains { old.bounds.contains($0.key) }
                }
                watches = needed + watches.suffix(Self.watchesMax)
            }
            if !watch.ignoresPuts { journal.test.features.insert(.watches) }
            if let made = early.removeValue(forKey: watch.bounds) {
                changes.append(made.change(watch))
            }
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
                let revision = response.events.last?.kv.modRevision ?? response.revision
                watch.delivered = max(watch.delivered, revision)
            }
        }
    }

    func observe(_ execution: Execution, of call: Call) {
        for case (.range(let request), .range(let response)) in execution.steps
        where !request.countOnly {
            var bounds = KeyBounds(key: request.key, rangeEnd: request.rangeEnd)
            let revision = request.revision > 0 ? request.revision : execution.revision
            windows.record(request, response, at: revision, of: call.client)
            if request.keysOnly, listedWithValues.contains(bounds) { continue }
            if !request.keysOnly { listedWithValues.insert(bounds) }
            let isInOrder = request.sortTarget == .key && request.sortOrder != .descend
            if response.more, isInOrder, let last = response.kvs.last {
                bounds = KeyBounds(start: request.key, end: .before(Bytes(last.key.array + [0])))
            }
            // A truncated list in another order shows nothing about the keys that it leaves out.
            let parts =
                response.more && !isInOrder
                ? response.kvs.map { KeyBounds(start: $0.key, end: .single) } : [bounds]
            for part in parts {
                reads[part] =
                    reads[part, default: []].suffix(Self.readsMax) + [(revision, call.client, .now)]
                windows.markSeen { part.contains($0) && $1 <= revision }
            }
        }
    }

    // MARK: evaluating

    func evaluate() {
        early = early.filter { $0.value.time.age < journal.grace }
        changes = changes.filter { change in
            if hasRecovered(from: change) {
                var rules: [Rule] = change.watch.isBroken ? [.watchNotResumed, .watchGap] : []
                if change.fault?.kind != .compact { rules.append(Self.rule(testedBy: change)) }
                if hasMetCompaction(change) { rules.append(.noListAfterCompaction) }
                for rule in rules { journal.pass(rule, under: change.fault) }
                return false
            }
            guard journal.isOverdue(since: change.time) else { return true }
            diagnose(change)
            return false
        }
        guard changes.isEmpty, early.isEmpty, !journal.isFaultActive, !journal.isChangingKeys else {
            return
        }
        watches.removeAll { $0.end != nil }
        reads = [:]
        firstLost = nil
    }
}
