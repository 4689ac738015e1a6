// ArchiveReplay.swift: rebuilds a database from an archived base (a copy of all pages) and the log that follows it.
// Belongs here: the order of files and entries, and verifying hashes. Never here: choosing a base (Backup/Restore),
// patching pages (Storage's PageReplay).

internal import Etcd
package import Storage

/// Replays one chain (an unbroken log, stored in segment files) into a database file; confined to one thread.
package final class ArchiveReplay {
    private static let twoWritersHint =
        ". A copy of the data directory may have been started with the same backup flags"

    private let store: any ArchiveStore
    private let chain: ArchiveChain
    private let base: BaseName
    private let pages: PageReplay
    /// The unread entries of the current segment, in reverse order.
    private var entries: [ArchivedEntry] = []
    private var segment: SegmentName?
    private var lastReadIndex: UInt64
    /// The entries of the batch that `peek` is assembling or has assembled.
    private var batch: [ArchivedEntry] = []
    private var batchSummary: EntrySummary?
    private(set) var applied: UInt64
    private var expectedHash: UInt64
    /// The revision of the output file; valid only after `loadBase`.
    package private(set) var revision: Int64
    /// The newest revision whose hash was verified; nil before `loadBase`.
    package private(set) var verifiedRevision: Int64?
    /// The total size of the segments read so far.
    package private(set) var logBytes = 0
    private(set) var segmentsRead = 0
    /// The segments that the caller expects to replay; if set, `loadBase` has the store prefetch the base and them.
    var plannedSegments: [SegmentName]?

    /// A batch of writes, stored in one or more log entries, that has not been applied yet.
    package struct PendingBatch {
        package let header: StateHeader
        /// An upper bound for the commit time, in seconds since 1970.
        package let second: Int64
    }

    /// Overwrites the contents of `file`.
    package init(
        _ base: BaseName, of chain: ArchiveChain, in store: any ArchiveStore,
        into file: any DiskFile,
        cachedPages: Int
    ) throws(ArchiveError) {
        self.store = store
        self.chain = chain
        self.base = base
        pages = try archiving { () throws(StorageError) in
            try PageReplay(file: file, cachedPages: cachedPages)
        }
        lastReadIndex = base.start
        applied = base.start
        expectedHash = base.end.hash
        revision = base.end.revision
    }

    /// Copies the base, whose pages were read at different times, and applies the entries that make them consistent.
    ///
    /// - Parameter progress: receives the fraction of pages copied.
    package func loadBase(progress: (Double) -> Void = { _ in }) throws(ArchiveError) {
        let manifest = try chain.manifest(of: base, in: store)
        if let plannedSegments { prefetch(manifest, plannedSegments) }
        for number in 0..<manifest.partCount {
            try load(PartName(start: base.start, nonce: base.nonce, number: number))
            progress(Double(number + 1) / Double(manifest.partCount))
        }
        while applied < base.end.index, try peek() != nil, batch[0].index <= base.end.index {
            try applyNext()
        }
        guard pages.databaseHash() == base.end.hash, manifest.pageCount > 0 else {
            if lastReadIndex < base.end.index {
                throw chain.missingSegment(after: lastReadIndex, in: store)
            }
            throw .corrupt(
                file: store.location + chain.name.path + BaseName.folder + base.text,
                reason: "its pages do not have the hash that the cluster had")
        }
        expectedHash = base.end.hash
        revision = base.end.revision
        verifiedRevision = revision
    }

    private func prefetch(_ manifest: BaseManifest, _ segments: [SegmentName]) {
        let root = chain.name.path
        // The count comes from a file, so it must not decide how much is allocated.
        let partCount = min(
            manifest.partCount, UInt64(PageLimits.pagesMax) / UInt64(ArchivePart.pagesMax) + 1)
        let parts = (0..<partCount).map { number in
            let name = PartName(start: base.start, nonce: base.nonce, number: number)
            return UpcomingFile(
                path: root + PartName.folder + name.text,
                byteCount: ArchivePart.pagesMax * PageLimits.pageBytes)
        }
        let log = segments.map {
            UpcomingFile(path: root + SegmentName.folder + $0.text, byteCount: $0.byteCount)
        }
        store.prefetch(parts + log)
    }

    private func load(_ name: PartName) throws(ArchiveError) {
        let path = chain.name.path + PartName.folder + name.text
        let part: ArchivePart = try ArchiveFile.read(path, from: store)
        let bytesMax = ArchivePart.pagesMax * PageLimits.pageBytes
        let stored = part.pages.array
        guard
            let bytes = part.isCompressed
                ? CompressedBlock.decompress(stored, bytesMax: bytesMax) : stored,
            bytes.count % PageLimits.pageBytes == 0, (1...bytesMax).contains(bytes.count),
            pages.pageCount < PageLimits.pagesMax
        else { throw .corrupt(file: store.location + path, reason: "it does not hold whole pages") }
        try archiving { () throws(StorageError) in try pages.append(bytes) }
    }

    /// Returns the next complete batch without applying it; nil at the end of the chain.
    package func peek() throws(ArchiveError) -> PendingBatch? {
        while batchSummary?.isContinued ?? true {
            guard let entry = try takeEntry() else { return nil }
            guard let summary = entry.changes.withUnsafeBytes({ EntrySummary($0) }) else {
                throw corruption("entry \(entry.index) has no header")
            }
            // If the term changes in the middle of a batch, its leader failed, and the batch is void (BatchParts).
            var isAbandoned = batch.last.map { $0.term != entry.term } ?? false
            #if SIMULATION
                if ServerBug.replayKeepsAbandonedParts.isPlanted { isAbandoned = false }
            #endif
            if isAbandoned { batch = [] }
            batch.append(entry)
            batchSummary = summary
        }
        return batchSummary.map {
            PendingBatch(header: $0.header, second: batch[batch.count - 1].second)
        }
    }

    private func takeEntry() throws(ArchiveError) -> ArchivedEntry? {
        while true {
            if let entry = entries.popLast() {
                guard entry.index > lastReadIndex else { continue }
                lastReadIndex = entry.index
                return entry
            }
            if verifiedRevision != nil { try verify() }
            lastReadIndex = max(lastReadIndex, segment?.end.index ?? 0)
            guard let next = chain.segment(after: lastReadIndex) else {
                guard lastReadIndex < chain.end?.index ?? 0 else { return nil }
                throw chain.missingSegment(after: lastReadIndex, in: store)
            }
            entries = try chain.contents(of: next, in: store).entries.reversed()
            segment = next
            guard !chain.isContradicted(next) else {
                throw corruption(
                    "another file has other changes for entry \(next.end.index)\(Self.twoWritersHint)"
                )
            }
            logBytes += next.byteCount
            segmentsRead += 1
        }
    }

    /// Applies the batch that `peek` has returned.
    package func applyNext() throws(ArchiveError) {
        guard let summary = batchSummary, !summary.isContinued else {
            preconditionFailure("no batch is ready")
        }
        try archiving { () throws(StorageError) in
            try summary.header.format.checkSupported(in: store.location)
        }
        for entry in batch {
            let isWellFormed = try archiving { () throws(StorageError) in
                try entry.changes.withUnsafeBytes { (bytes) throws(StorageError) in
                    try pages.apply(bytes)
                }
            }
            guard isWellFormed else { throw corruption("entry \(entry.index) is malformed") }
            applied = entry.index
        }
        expectedHash = summary.databaseHash
        revision = summary.header.revision
        batch.removeAll(keepingCapacity: true)
        batchSummary = nil
    }

    private func verify() throws(ArchiveError) {
        guard pages.databaseHash() == expectedHash else {
            throw corruption(
                "its entries do not lead to the hash "
                    + "that the cluster had\(chain.hasOverlaps ? Self.twoWritersHint : "")"
            )
        }
        verifiedRevision = revision
    }

    /// Verifies the current state, writes it to the file and returns its hash.
    @discardableResult
    package func flush() throws(ArchiveError) -> UInt64 {
        try verify()
        try archiving { () throws(StorageError) in try pages.flush() }
        return expectedHash
    }

    /// Whether the replay has reached the entry at which the base `other` becomes consistent.
    package func hasPassed(_ other: BaseName) -> Bool { applied >= other.end.index }

    private func corruption(_ reason: String) -> ArchiveError {
        .corrupt(
            file: store.location + chain.name.path + SegmentName.folder + (segment?.text ?? ""),
            reason: reason)
    }
}
