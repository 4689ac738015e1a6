// EtcdLogOutline.swift: summarizes an etcd member's log by indexes, terms and sampled checksums, without payloads.
// Belongs here: comparing two logs. Never here: reading a log (EtcdLog.swift), the election (Migration/).
// Source: Raft §5.3: logs that have an entry with the same index and term are identical up to that entry.

internal import Etcd

package struct EtcdLogOutline: FieldMessage, Hashable {
    /// The first entry of a term.
    struct Span: FieldMessage, Hashable {
        var index: UInt64 = 0
        var term: UInt64 = 0

        static var empty: Self { Self() }

        mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
            try fields.field(1, &index)
            try fields.field(2, &term)
        }
    }

    package enum Relation: Equatable, Sendable {
        /// One log is a prefix of the other, apart from uncommitted entries.
        case common
        /// The histories differ at or before this index, or stem from different restores.
        case diverged(at: UInt64)
        /// The logs share no entry, so it is unknown whether they belong to the same cluster.
        case disjoint
    }

    /// An entry's checksum, which tells apart two identically bootstrapped clusters whose indexes and terms match.
    struct Sample: FieldMessage, Hashable {
        var index: UInt64 = 0
        var checksum: UInt64 = 0

        static var empty: Self { Self() }

        mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
            try fields.field(1, &index)
            try fields.field(2, &checksum)
        }
    }

    /// The index of the last entry; 0 for an empty log.
    package private(set) var last: UInt64 = 0
    /// The member's commit index.
    package var committed: UInt64 = 0
    /// The start of each term, in ascending index order; the first span begins at the first known entry.
    private(set) var spans: [Span] = []
    /// Checksums of the newest entries and of some older ones, in ascending index order.
    private(set) var samples: [Sample] = []
    /// The database's revision if it was restored from a backup and no leader has been elected since; otherwise 0.
    ///
    /// A restore writes the same first entries as the old cluster's bootstrap did, so by its log alone the restored
    /// member would look like a lagging member of the old cluster.
    package var restoredRevision: UInt64 = 0

    static var empty: Self { Self() }

    /// The maximum number of terms kept; dropping the oldest makes the log appear to start later.
    private static let spansMax = 4096
    /// This many of the newest entries keep their checksums.
    private static let newestSampledCount: UInt64 = 1024
    /// Entries up to this index keep their checksums, so that a long log can be compared with a short one.
    private static let firstSampledCount: UInt64 = 64
    /// Any other entry keeps its checksum only if its index is a multiple of this.
    private static let sampleDistance: UInt64 = 1024
    /// Keeps an encoded outline well below the maximum size of a message between members.
    private static let samplesMax = 8192

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &last)
        try fields.field(2, &committed)
        try fields.field(3, &spans)
        try fields.field(4, &samples)
        try fields.field(5, &restoredRevision)
    }

    /// The index of the first known entry; 0 for an empty log.
    var first: UInt64 { spans.first?.index ?? 0 }

    package var lastTerm: UInt64 { spans.last?.term ?? 0 }

    /// Appends an entry, first truncating any entries at or after its index.
    ///
    /// - Parameter checksum: of the entry's contents; nil if the contents would not identify the cluster.
    package mutating func append(index: UInt64, term: UInt64, checksum: UInt32?) {
        if index <= last {
            spans.removeAll { $0.index >= index }
            while let sample = samples.last, sample.index >= index { samples.removeLast() }
        }
        // After a gap, such as one that a snapshot leaves, the outline starts over.
        if index > last + 1 {
            spans = []
            samples = []
        }
        last = index
        if let checksum { samples.append(Sample(index: index, checksum: UInt64(checksum))) }
        if samples.count == Self.samplesMax { thinOut() }
        guard spans.last?.term != term else { return }
        if spans.count == Self.spansMax { spans.removeFirst() }
        spans.append(Span(index: index, term: term))
    }

    /// Drops most samples of old entries.
    private mutating func thinOut() {
        let kept = samples.prefix { $0.index <= Self.firstSampledCount }
        var rest = samples.dropFirst(kept.count).filter {
            $0.index + Self.newestSampledCount > last || $0.index % Self.sampleDistance == 0
        }
        // With millions of entries even the sparse samples are too many; the oldest are the least useful.
        if rest.count > Self.samplesMax / 2 { rest.removeFirst(Self.samplesMax / 4) }
        samples = Array(kept) + rest
    }

    /// The term of an entry; nil if the log does not have it.
    func term(of index: UInt64) -> UInt64? {
        guard index <= last else { return nil }
        return spans.last { $0.index <= index }?.term
    }

    package func hasSameEnd(_ other: EtcdLogOutline) -> Bool {
        (last, lastTerm) == (other.last, other.lastTerm)
    }

    /// Compares the range of entries that both logs cover.
    package func relation(to other: EtcdLogOutline) -> Relation {
        guard restoredRevision == other.restoredRevision else {
            return .diverged(at: min(last, other.last))
        }
        let start = max(first, other.first)
        let end = min(last, other.last)
        guard start > 0, start <= end else { return .disjoint }
        var agreed = min(committed, other.committed, end)
        if agreed < start {
            // The shared range has no entry that is committed in both logs. Compare at the last entry that has the same
            // term in both instead: within one cluster, Raft guarantees that the logs match up to there.
            guard term(of: start) == other.term(of: start) else { return .disjoint }
            agreed = end
            while let (own, their) = spans(at: agreed, in: other), own.term != their.term {
                agreed = max(own.index, their.index) - 1
            }
        }
        guard term(of: agreed) == other.term(of: agreed) else { return .diverged(at: agreed) }
        guard let (own, their) = newestSamples(with: other, through: agreed), own != their else {
            return .common
        }
        return .diverged(at: own.index)
    }

    /// Whether `other` provably contains every entry that is committed in this log.
    ///
    /// Matching terms are no proof, because an outsider could guess them. The newest shared checksum must match too.
    package func isContinued(by other: EtcdLogOutline) -> Bool {
        guard restoredRevision == other.restoredRevision,
            let term = term(of: committed), term == other.term(of: committed),
            let (own, their) = newestSamples(with: other, through: committed)
        else { return false }
        return own == their
    }

    /// The spans that contain `index` in this log and in `other`.
    private func spans(at index: UInt64, in other: EtcdLogOutline) -> (Span, Span)? {
        guard let own = spans.last(where: { $0.index <= index }),
            let their = other.spans.last(where: { $0.index <= index })
        else { return nil }
        return (own, their)
    }

    /// Both logs' samples for the newest entry at or before `index` that both have sampled.
    private func newestSamples(
        with other: EtcdLogOutline, through index: UInt64
    ) -> (Sample, Sample)? {
        var position = samples.count - 1
        var otherPosition = other.samples.count - 1
        while position >= 0, otherPosition >= 0 {
            let own = samples[position]
            let their = other.samples[otherPosition]
            if own.index == their.index, own.index <= index { return (own, their) }
            if own.index >= their.index { position -= 1 }
            if their.index >= own.index { otherPosition -= 1 }
        }
        return nil
    }
}
