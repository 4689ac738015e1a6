// GapEvidence.swift: evidence about gaps, the revisions that no write response claims.
// Belongs here: hints from responses and watch events. Never here: choosing a writer (RevisionReplay+Gaps.swift).
// Why: even if a write's response is lost, some client almost always sees its effect, which leaves few candidates.

internal import BinarySearch

/// The facts about gaps that follow from responses and watch events.
struct GapEvidence {
    /// The observed change of a key at a revision.
    enum Trace: Equatable {
        /// The key was put with this content.
        case put(KeyValue)
        /// The key was put, but its value was not observed.
        case touched
        case deleted
    }

    /// The revisions from `since + 1` through `through`, where `since` is a revision at which the key was written.
    private struct RevisionSpan {
        let since: Int64
        var through: Int64
    }

    /// The revisions and version of a key as a client observed them.
    private struct KeyCounters: Hashable {
        let create: Int64
        let mod: Int64
        let version: Int64
    }

    /// The observed changes, by gap revision and then key number.
    private var traces: [Int64: [Int: Trace]] = [:]
    /// For each key, the spans in which no unacknowledged write changed it, sorted by `since`.
    private var unchangedSpans: [[RevisionSpan]] = []
    /// For each key, the spans in which an unacknowledged write changed it, sorted by `since`.
    private var changedSpans: [[RevisionSpan]] = []
    private var observedCounters: [[KeyCounters]] = []
    /// The revision at which a call's unique value was observed, by the call's history index.
    private(set) var pinnedRevisions: [Int: Int64] = [:]
    private let writerIndex: WriterIndex
    private let isGap: [Bool]
    private let keys: KeyTable

    init(history: History, keys: KeyTable, isGap: [Bool], trustsWatches: Bool) {
        self.isGap = isGap
        self.keys = keys
        let hasGaps = isGap.contains(true)
        writerIndex = hasGaps ? WriterIndex(history: history, keys: keys) : WriterIndex()
        guard hasGaps else { return }
        unchangedSpans = Array(repeating: [], count: keys.keys.count)
        changedSpans = unchangedSpans
        observedCounters = Array(repeating: [], count: keys.keys.count)
        for operation in history.operations {
            guard let completion = operation.completion else { continue }
            read(
                operation.request, completion.response.body, revision: completion.response.revision)
        }
        for watch in history.watches where trustsWatches {
            for attempt in watch.attempts {
                for receipt in attempt.receipts {
                    guard case .events(let events, _) = receipt.content else { continue }
                    for event in events { read(event) }
                }
            }
        }
        for key in unchangedSpans.indices {
            inferSpans(key)
            unchangedSpans[key].sort { $0.since < $1.since }
            changedSpans[key].sort { $0.since < $1.since }
        }
        observedCounters = []
    }

    /// The known changes at a revision, by key number.
    func traces(at revision: Int64) -> [Int: Trace] { traces[revision] ?? [:] }

    /// Whether observations prove that a key did not change at a gap revision.
    func isUnchanged(_ key: Int, at revision: Int64) -> Bool {
        let spans = unchangedSpans[key]
        var position = spans.indices.partitionPoint { spans[$0].since < revision }
        // Several spans can share one `since`, because a version may be observed repeatedly.
        while position > 0 {
            position -= 1
            if spans[position].through >= revision { return true }
            if position > 0, spans[position - 1].since != spans[position].since { return false }
        }
        return false
    }

    /// Whether a key's version count implies an unacknowledged write in a span that contains `revision`.
    func hasUnknownWrite(_ key: Int, at revision: Int64) -> Bool {
        let spans = changedSpans[key]
        let count = spans.indices.partitionPoint { spans[$0].since < revision }
        return count > 0 && spans[count - 1].through >= revision
    }

    private mutating func read(_ request: Request, _ body: ResponseBody, revision: Int64) {
        switch (request, body) {
        case (.put(let put), .put(let previous?)):
            guard put.previous else { return }
            read(previous, through: revision - 1, hasValue: true)
        case (.range(let range), .range(let result)):
            for item in result.keyValues {
                let through = range.revision > 0 ? range.revision : revision
                read(item, through: through, hasValue: !range.keysOnly)
            }
        case (.deleteRange(let delete), .deleteRange(_, let previous)):
            guard delete.previous else { return }
            for item in previous { read(item, through: revision - 1, hasValue: true) }
        default:
            // A transaction's results may precede or follow its own writes. They show when a key was written, but not
            // until which revision the key stayed unchanged.
            readTraces(body)
        }
    }

    private mutating func readTraces(_ body: ResponseBody) {
        guard case .txn(_, let responses) = body else { return }
        for response in responses {
            switch response {
            case .put(let previous?): trace(previous, hasValue: true)
            case .range(let found): for item in found.keyValues { trace(item, hasValue: false) }
            case .deleteRange(_, let previous): for item in previous { trace(item, hasValue: true) }
            case .txn: readTraces(response)
            default: continue
            }
        }
    }

    private mutating func read(_ event: WatchEvent) {
        guard let key = keys.number(of: event.key) else { return }
        switch event.change {
        case .put(let item): trace(item, of: key, hasValue: true)
        case .delete(_, let revision):
            if isGap(revision) { note(.deleted, of: key, at: revision) }
        }
        if let previous = event.previous {
            read(previous, through: event.revision - 1, hasValue: true)
        }
    }

    private mutating func read(_ item: KeyValue, through revision: Int64, hasValue: Bool) {
        guard let key = keys.number(of: item.key) else { return }
        trace(item, of: key, hasValue: hasValue)
        guard item.modRevision <= revision else { return }
        if let last = unchangedSpans[key].last, last.since == item.modRevision {
            unchangedSpans[key][unchangedSpans[key].count - 1].through = max(last.through, revision)
        } else {
            unchangedSpans[key].append(RevisionSpan(since: item.modRevision, through: revision))
        }
    }

    /// Classifies the span between each two observations of a key as changed or unchanged.
    ///
    /// Each put raises a key's version by one. If the known puts account for the whole increase, no unknown put
    /// occurred in the span.
    private mutating func inferSpans(_ key: Int) {
        let creations = observedCounters[key].map {
            KeyCounters(create: $0.create, mod: $0.create, version: 1)
        }
        let all = Set(observedCounters[key] + creations).sorted {
            ($0.create, $0.mod, $0.version) < ($1.create, $1.mod, $1.version)
        }
        for (one, two) in zip(all, all.dropFirst()) where one.create == two.create {
            let known = writerIndex.puts(of: key, after: one.mod, before: two.mod) + 1
            let span = RevisionSpan(since: one.mod, through: two.mod - 1)
            if two.version - one.version == Int64(known) {
                unchangedSpans[key].append(span)
            } else {
                changedSpans[key].append(span)
            }
        }
    }

    private mutating func trace(_ item: KeyValue, hasValue: Bool) {
        if let key = keys.number(of: item.key) { trace(item, of: key, hasValue: hasValue) }
    }

    private mutating func trace(_ item: KeyValue, of key: Int, hasValue: Bool) {
        if isGap(item.modRevision) {
            note(hasValue ? .put(item) : .touched, of: key, at: item.modRevision)
        }
        let counters = KeyCounters(
            create: item.createRevision, mod: item.modRevision, version: item.version)
        if observedCounters[key].last != counters { observedCounters[key].append(counters) }
        if hasValue, let position = writerIndex.writer(of: item, at: key) {
            pinnedRevisions[position] = item.modRevision
        }
        if isGap(item.createRevision) { note(.touched, of: key, at: item.createRevision) }
    }

    private mutating func note(_ trace: Trace, of key: Int, at revision: Int64) {
        if trace == .touched, traces[revision]?[key] != nil { return }
        traces[revision, default: [:]][key] = trace
    }

    private func isGap(_ revision: Int64) -> Bool {
        revision >= 0 && revision < Int64(isGap.count) && isGap[Int(revision)]
    }
}
