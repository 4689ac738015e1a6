// SnapshotBaseline.swift: the pages that a snapshot's receiver already has, so that only the rest is sent.
// Belongs here: the baseline, its encoding, its use by the sender. Never here: where the pages are stored.
// Source of the layout: Docs.docc/Pages.md, "Snapshots between members". Integers are little-endian.

/// Which pages a receiver has, and as of which log index.
///
/// The page numbers are divided into segments, each with a log index. The sender sends the pages that changed after
/// their segment's index. An interrupted transfer adds a segment: the pages up to where it stopped are now as of the
/// sender's index.
public struct SnapshotBaseline: Equatable, Sendable {
    /// A range of pages that the receiver has as of the same log index.
    public struct Segment: Equatable, Sendable {
        /// The last page of the range, which begins after the previous segment's last page.
        public var throughPage: UInt32
        /// The committed log index as of which the receiver has the pages; 0 if it lacks them.
        public var index: UInt64

        /// Creates a segment.
        public init(throughPage: UInt32, index: UInt64) {
            self.throughPage = throughPage
            self.index = index
        }
    }

    static let version: UInt8 = 1

    /// The segments in page order; the receiver lacks all pages after the last segment.
    public private(set) var segments: [Segment]
    /// Pages to send regardless of their index because the receiver's copy is corrupt, ascending.
    public private(set) var wanted: [UInt32]

    /// The baseline of a receiver that has no pages, so that every page is sent.
    public static let empty = SnapshotBaseline(segments: [], wanted: [])

    private init(segments: [Segment], wanted: [UInt32]) {
        self.segments = segments
        self.wanted = wanted
    }

    /// Creates the baseline of a receiver that has all pages of `state` except `wanted`.
    ///
    /// Returns nil if `wanted` exceeds the limit of one request; request a full snapshot instead.
    /// - Parameters:
    ///   - state: the state of the receiver's database file.
    ///   - wanted: pages of the file that were found corrupt, in any order.
    public init?(_ state: StoreState, wanted: [UInt32] = []) {
        segments = []
        if state.pageCount > 0 && state.index > 0 {
            segments.append(Segment(throughPage: state.pageCount, index: state.index))
        }
        self.wanted = []
        guard addWanted(wanted) else { return nil }
    }

    /// The highest log index of any segment; the sender's state must be at least this new.
    public var newestIndex: UInt64 { segments.reduce(0) { max($0, $1.index) } }

    /// Records that the pages through `page` are now as of `index`, which must be at least `newestIndex`.
    mutating func advance(throughPage page: UInt32, index: UInt64) {
        precondition(index >= newestIndex, "\(index) is older than \(newestIndex)")
        segments.removeAll { $0.throughPage <= page }
        if page > 0 { segments.insert(Segment(throughPage: page, index: index), at: 0) }
        while segments.count > PageLimits.snapshotSegmentsMax { mergeFirst() }
    }

    /// Merges the first two segments; keeping the older index may resend pages but never omits one.
    private mutating func mergeFirst() {
        segments[1].index = min(segments[0].index, segments[1].index)
        segments.removeFirst()
    }

    /// Adds pages to `wanted`; returns false if the list then exceeds its limit.
    mutating func addWanted(_ pages: [UInt32]) -> Bool {
        let all = (wanted + pages).sorted()
        wanted = []
        for page in all where page > 0 && page != wanted.last { wanted.append(page) }
        return wanted.count <= PageLimits.snapshotWantedMax
    }

    mutating func removeWanted(where isHere: (UInt32) -> Bool) {
        wanted.removeAll(where: isHere)
    }

    /// Encodes the baseline for the sender and for `SnapshotManifest`.
    public func encoded() -> [UInt8] {
        var bytes: [UInt8] = [Self.version]
        bytes.reserveCapacity(4 + segments.count * 12 + wanted.count * 4)
        bytes.append(UInt8(segments.count))
        bytes.append(UInt16(wanted.count))
        for segment in segments {
            bytes.append(segment.throughPage)
            bytes.append(segment.index)
        }
        for page in wanted { bytes.append(page) }
        return bytes
    }

    /// Decodes a baseline; nil if the bytes are malformed.
    public init?(decoding bytes: [UInt8]) {
        let read = bytes.withUnsafeBytes { all -> SnapshotBaseline? in
            guard let start = all.baseAddress else { return nil }
            var reader = ByteReader(start, count: all.count)
            guard let baseline = SnapshotBaseline(&reader), reader.remaining == 0 else {
                return nil
            }
            return baseline
        }
        guard let read else { return nil }
        self = read
    }

    init?(_ reader: inout ByteReader) {
        guard reader.integer(UInt8.self) == Self.version,
            let segmentCount = reader.integer(UInt8.self),
            segmentCount <= PageLimits.snapshotSegmentsMax,
            let wantedCount = reader.integer(UInt16.self),
            wantedCount <= PageLimits.snapshotWantedMax
        else { return nil }
        segments = []
        wanted = []
        for _ in 0..<segmentCount {
            guard let page = reader.integer(UInt32.self), page > segments.last?.throughPage ?? 0,
                page <= PageLimits.pagesMax, let index = reader.integer(UInt64.self)
            else { return nil }
            segments.append(Segment(throughPage: page, index: index))
        }
        for _ in 0..<wantedCount {
            guard let page = reader.integer(UInt32.self), page > wanted.last ?? 0 else {
                return nil
            }
            wanted.append(page)
        }
    }
}

/// The sender's cursor over a receiver's baseline; pages must be queried in ascending order.
struct SnapshotSelection {
    private let baseline: SnapshotBaseline
    private var segment = 0
    private var wanted = 0

    init(_ baseline: SnapshotBaseline) {
        self.baseline = baseline
    }

    /// Whether a page that was last changed by the entry at `index` has to be sent.
    mutating func needs(_ page: UInt32, changedAt index: UInt64) -> Bool {
        while segment < baseline.segments.count, baseline.segments[segment].throughPage < page {
            segment += 1
        }
        while wanted < baseline.wanted.count, baseline.wanted[wanted] < page { wanted += 1 }
        if wanted < baseline.wanted.count && baseline.wanted[wanted] == page { return true }
        return segment == baseline.segments.count || index > baseline.segments[segment].index
    }
}

extension PageStore {
    /// The baseline that describes this store's database file to a snapshot sender; any thread.
    ///
    /// The baseline is valid even if a checkpoint is running, was interrupted or failed. Such a checkpoint writes only
    /// pages that changed after the baseline's index, so a snapshot at least as new as the checkpoint replaces them
    /// all. An older snapshot is rejected at installation.
    /// - Parameter corrupt: pages that `scrub` or a reader found corrupt.
    /// - Returns: nil if there are too many corrupt pages, in which case a full snapshot is needed.
    public func snapshotBaseline(corrupt: [UInt32] = []) -> SnapshotBaseline? {
        SnapshotBaseline(checkpointState, wanted: corrupt)
    }
}
