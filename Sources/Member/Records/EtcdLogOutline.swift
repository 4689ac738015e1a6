// EtcdLogOutline.swift: which entries an etcd member's log has, by index and term, without what is in them.
// Belongs here: comparing two logs. Never here: reading one (EtcdLog.swift), who may lead (Migration/).
// Source: Raft §5.3: logs that have an entry of the same index and term are alike up to it.

internal import Etcd

/// The extent of a log.
package struct EtcdLogOutline: FieldMessage, Hashable {
    /// An entry with which a term begins.
    struct Span: FieldMessage, Hashable {
        var index: UInt64 = 0
        var term: UInt64 = 0

        static var empty: Self { Self() }

        mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
            try fields.field(1, &index)
            try fields.field(2, &term)
        }
    }

    /// What two logs have to do with each other.
    package enum Relation: Equatable, Sendable {
        /// One goes on where the other ends, but for what was not committed.
        case common
        /// Both know an entry to be committed, but not the same one.
        case diverged(at: UInt64)
        /// One begins behind the end of the other: they may be of one cluster, and nothing shows it.
        case disjoint
    }

    /// What an entry holds, in short: clusters that began alike have entries of the same indexes and terms.
    struct Sample: FieldMessage, Hashable {
        var index: UInt64 = 0
        var checksum: UInt64 = 0

        static var empty: Self { Self() }

        mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
            try fields.field(1, &index)
            try fields.field(2, &checksum)
        }
    }

    /// The last entry; 0 for none.
    package private(set) var last: UInt64 = 0
    /// How far the member knows that entries are committed.
    package var committed: UInt64 = 0
    /// By ascending index; the first is the first entry known.
    private(set) var spans: [Span] = []
    /// Of the newest entries, and of some of the others, by ascending index.
    private(set) var samples: [Sample] = []
    /// The revision of a restored database that no leader has written to yet; otherwise 0.
    ///
    /// A restore leaves the same first entries as the bootstrap of the old cluster did. By its log alone, the restored
    /// member would look like one of the old cluster that lags.
    package var restoredRevision: UInt64 = 0

    static var empty: Self { Self() }

    /// Beyond this many terms the oldest are forgotten: the log then counts as beginning later.
    private static let spansMax = 4096
    /// So many of the newest entries have a sample each.
    private static let newestMax: UInt64 = 1024
    /// So do this many of the first, which tell apart clusters with the same ids however short one of the logs is.
    private static let firstMax: UInt64 = 64
    /// Of the others those have one whose index is a multiple of this.
    private static let sampleDistance: UInt64 = 1024
    /// With the spans far below what one frame takes.
    private static let samplesMax = 8192

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &last)
        try fields.field(2, &committed)
        try fields.field(3, &spans)
        try fields.field(4, &samples)
        try fields.field(5, &restoredRevision)
    }

    /// The first entry known; 0 for none.
    var first: UInt64 { spans.first?.index ?? 0 }

    /// The term of the last entry; 0 for none.
    package var lastTerm: UInt64 { spans.last?.term ?? 0 }

    /// Notes the next entry, or another one in the place of those from its index on.
    ///
    /// - Parameter checksum: of what it holds; nil if that says nothing.
    package mutating func append(index: UInt64, term: UInt64, checksum: UInt32?) {
        if index <= last {
            spans.removeAll { $0.index >= index }
            while let sample = samples.last, sample.index >= index { samples.removeLast() }
        }
        // What does not follow on the one before, as behind a snapshot, begins the log anew.
        if index > last + 1 { (spans, samples) = ([], []) }
        last = index
        if let checksum { samples.append(Sample(index: index, checksum: UInt64(checksum))) }
        if samples.count == Self.samplesMax { thinOut() }
        guard spans.last?.term != term else { return }
        if spans.count == Self.spansMax { spans.removeFirst() }
        spans.append(Span(index: index, term: term))
    }

    /// Lets go of most samples of old entries.
    private mutating func thinOut() {
        let kept = samples.prefix { $0.index <= Self.firstMax }
        var rest = samples.dropFirst(kept.count).filter {
            $0.index + Self.newestMax > last || $0.index % Self.sampleDistance == 0
        }
        // A log of millions of entries: the oldest say least.
        if rest.count > Self.samplesMax / 2 { rest.removeFirst(Self.samplesMax / 4) }
        samples = Array(kept) + rest
    }

    /// The term of an entry; nil if the log does not have it.
    func term(of index: UInt64) -> UInt64? {
        guard index <= last else { return nil }
        return spans.last { $0.index <= index }?.term
    }

    /// Whether nothing was written between the two.
    package func hasSameEnd(_ other: EtcdLogOutline) -> Bool {
        (last, lastTerm) == (other.last, other.lastTerm)
    }

    /// Compares what both have.
    package func relation(to other: EtcdLogOutline) -> Relation {
        guard restoredRevision == other.restoredRevision else {
            return .diverged(at: min(last, other.last))
        }
        let start = max(first, other.first)
        let end = min(last, other.last)
        guard start > 0, start <= end else { return .disjoint }
        var agreed = min(committed, other.committed, end)
        if agreed < start {
            // Nothing that both know to be committed, but entries of one index and term are alike, and all before them.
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

    /// Whether another log has all that is known to be committed here, and shows it.
    ///
    /// Terms can be guessed; the checksum of an entry is known to those alone who have the entry.
    package func isContinued(by other: EtcdLogOutline) -> Bool {
        guard restoredRevision == other.restoredRevision,
            let term = term(of: committed), term == other.term(of: committed),
            let (own, their) = newestSamples(with: other, through: committed)
        else { return false }
        return own == their
    }

    /// With which entries the terms of an index began here and in another log.
    private func spans(at index: UInt64, in other: EtcdLogOutline) -> (Span, Span)? {
        guard let own = spans.last(where: { $0.index <= index }),
            let their = other.spans.last(where: { $0.index <= index })
        else { return nil }
        return (own, their)
    }

    /// What both have of the newest entry up to an index that both have a sample of.
    private func newestSamples(
        with other: EtcdLogOutline, through index: UInt64
    ) -> (Sample, Sample)? {
        var (position, otherPosition) = (samples.count - 1, other.samples.count - 1)
        while position >= 0, otherPosition >= 0 {
            let (own, their) = (samples[position], other.samples[otherPosition])
            if own.index == their.index, own.index <= index { return (own, their) }
            if own.index >= their.index { position -= 1 }
            if their.index >= own.index { otherPosition -= 1 }
        }
        return nil
    }
}
