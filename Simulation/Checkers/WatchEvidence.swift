// WatchEvidence.swift: the contents of each revision according to the watches, assuming that they are correct.
// Belongs here: observed changes, and the ranges that watches fully cover. Never here: checking watches.
// Why: the replay prefers guesses that agree with the watches, and ignores the watches only if no such guesses fit.

/// Changes by revision as watches report them.
struct WatchEvidence {
    /// A range of keys and revisions in which a watch delivered every change that passes its filters.
    private struct Coverage {
        let keys: Range<Int>
        let noPut: Bool
        let noDelete: Bool
        var from: Int64
        var through: Int64
    }

    /// The observed state of a key after a change.
    enum Observation: Equatable {
        case item(KeyValue)
        case deleted
    }

    /// The observed changes, by revision and then key number.
    private var observations: [Int64: [Int: Observation]] = [:]
    private var coverages: [Coverage] = []
    private let keyCount: Int

    init(history: History, keys: KeyTable) {
        keyCount = keys.keys.count
        for watch in history.watches {
            let range = keys.numbers(in: watch.span)
            for attempt in watch.attempts {
                for receipt in attempt.receipts {
                    guard case .events(let events, _) = receipt.content else { continue }
                    for event in events { note(event, keys) }
                }
                guard let (from, through) = Self.covered(attempt) else { continue }
                coverages.append(
                    Coverage(
                        keys: range, noPut: watch.noPut, noDelete: watch.noDelete, from: from,
                        through: through))
            }
        }
        merge()
    }

    private mutating func note(_ event: WatchEvent, _ keys: KeyTable) {
        guard let key = keys.number(of: event.key) else { return }
        switch event.change {
        case .put(let item): observations[item.modRevision, default: [:]][key] = .item(item)
        case .delete(_, let revision): observations[revision, default: [:]][key] = .deleted
        }
        if let item = event.previous {
            observations[item.modRevision, default: [:]][key] = .item(item)
        }
    }

    /// The first and last revision that an attempt covers completely; nil if there is none.
    private static func covered(_ attempt: WatchAttempt) -> (Int64, Int64)? {
        var from = attempt.startRevision
        var through: Int64 = 0
        for receipt in attempt.receipts {
            switch receipt.content {
            case .created: if attempt.startRevision == 0 { from = receipt.revision + 1 }
            case .progress: through = max(through, receipt.revision)
            case .events(let events, let fragment):
                guard let first = events.first, let last = events.last else { continue }
                if attempt.startRevision == 0 { from = min(from, first.revision) }
                through = max(through, fragment ? last.revision - 1 : last.revision)
            case .canceled: continue
            }
        }
        return from <= through ? (from, through) : nil
    }

    /// Merges adjoining coverages with equal keys and filters; few remain, because watches use few distinct spans.
    private mutating func merge() {
        func order(_ coverage: Coverage) -> (Int, Int, Int, Int64) {
            let filters = (coverage.noPut ? 1 : 0) + (coverage.noDelete ? 2 : 0)
            return (coverage.keys.lowerBound, coverage.keys.upperBound, filters, coverage.from)
        }
        var merged: [Coverage] = []
        for coverage in coverages.sorted(by: { order($0) < order($1) }) {
            if let last = merged.last, last.keys == coverage.keys, last.noPut == coverage.noPut,
                last.noDelete == coverage.noDelete, coverage.from <= last.through + 1
            {
                merged[merged.count - 1].through = max(last.through, coverage.through)
            } else {
                merged.append(coverage)
            }
        }
        coverages = merged
    }

    /// Whether the watches show all changes of a revision, so that every writer that fits them has the same effect.
    func determines(_ revision: Int64) -> Bool {
        coverages.contains {
            $0.keys == 0..<keyCount && !$0.noPut && !$0.noDelete && $0.from <= revision
                && revision <= $0.through
        }
    }

    /// A key whose change at the newest revision contradicts the watches; nil if none does.
    func contradiction(_ store: ModelStore) -> Int? {
        let revision = store.revision
        let seen = observations[revision] ?? [:]
        for key in seen.keys.sorted() {
            let version = store.versions[key].last
            guard version?.modRevision == revision, let version else { return key }
            switch seen[key] {
            case .item(let item):
                if !version.isLive || store.keyValue(key, version) != item { return key }
            case .deleted, nil: if version.isLive { return key }
            }
        }
        for change in store.changes(of: revision) where seen[change.key] == nil {
            let isPut = store.versions[change.key][change.slot].isLive
            let isCovered = coverages.contains {
                $0.from <= revision && revision <= $0.through && $0.keys.contains(change.key)
                    && !(isPut ? $0.noPut : $0.noDelete)
            }
            if isCovered { return change.key }
        }
        return nil
    }
}
