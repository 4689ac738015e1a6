// CheckpointIntent.swift: the log record that lists a checkpoint's pages before any of them is written.
// Belongs here: the encoding. Never here: its storage in the log (WAL/), recovery (PageStore+Apply.swift).
// Source of the layout: Docs.docc/Pages.md, "Intent". Integers are little-endian.

/// The pages that a checkpoint replaces in the database file, with the hashes they will have.
///
/// After a crash, recovery uses the intent to learn which pages may be torn, and to verify them once they are restored.
struct CheckpointIntent: Equatable {
    static let version: UInt8 = 1
    /// The version byte of an intent that omits the page hashes.
    static let versionWithoutHashes: UInt8 = 2

    /// The log index of the state that the database file holds before the checkpoint.
    var fromIndex: UInt64
    /// The state of the database file after the checkpoint.
    var state: StoreState
    /// The pages to write, in ascending order; none is beyond `state.pageCount`.
    var pages: [(page: UInt32, hash: UInt64)]
    /// Whether page hashes are included; a very large intent omits them to fit in a log record.
    var hasHashes: Bool

    static func == (a: Self, b: Self) -> Bool {
        a.fromIndex == b.fromIndex && a.state == b.state
            && a.pages.elementsEqual(b.pages) { $0 == $1 }
    }

    func encoded() -> [UInt8] {
        var bytes: [UInt8] = [hasHashes ? Self.version : Self.versionWithoutHashes]
        bytes.reserveCapacity(80 + pages.count * (hasHashes ? 10 : 2))
        bytes.append(fromIndex)
        state.append(to: &bytes)
        bytes.append(UInt32(pages.count))
        var last: UInt32 = 0
        for (page, hash) in pages {
            var step = page - last
            while step >= 0x80 {
                bytes.append(UInt8(truncatingIfNeeded: step) | 0x80)
                step >>= 7
            }
            bytes.append(UInt8(step))
            if hasHashes { bytes.append(hash) }
            last = page
        }
        return bytes
    }

    init?(_ payload: [UInt8]) {
        let read = payload.withUnsafeBytes { all -> CheckpointIntent? in
            guard let start = all.baseAddress else { return nil }
            var reader = ByteReader(start, count: all.count)
            guard let version = reader.integer(UInt8.self), Self.isKnown(version),
                let fromIndex = reader.integer(UInt64.self), let state = StoreState(&reader),
                let count = reader.integer(UInt32.self), count <= state.pageCount
            else { return nil }
            let hasHashes = version == Self.version
            var pages: [(page: UInt32, hash: UInt64)] = []
            var last: UInt32 = 0
            for _ in 0..<count {
                guard let step = reader.varint(), step > 0, step <= state.pageCount - last,
                    let hash = hasHashes ? reader.integer(UInt64.self) : 0
                else { return nil }
                last += step
                pages.append((last, hash))
            }
            guard reader.remaining == 0 else { return nil }
            var intent = CheckpointIntent(fromIndex: fromIndex, state: state, pages: pages)
            intent.hasHashes = hasHashes
            return intent
        }
        guard let read else { return nil }
        self = read
    }

    init(fromIndex: UInt64, state: StoreState, pages: [(page: UInt32, hash: UInt64)]) {
        self.fromIndex = fromIndex
        self.state = state
        self.pages = pages
        hasHashes = pages.count <= PageLimits.intentHashesMax
    }

    static func isKnown(_ version: UInt8) -> Bool {
        version == Self.version || version == versionWithoutHashes
    }
}

extension StoreState {
    /// The encoded size of a state in `db.meta` and in intents.
    static let bytes = 52

    func append(to bytes: inout [UInt8]) {
        bytes.append(index)
        bytes.append(term)
        bytes.append(pageCount)
        bytes.append(databaseHash)
        bytes.append(UInt64(bitPattern: header.revision))
        bytes.append(UInt64(bitPattern: header.compactedRevision))
        bytes.append(UInt64(bitPattern: header.formatAndSpare))
    }

    /// Encodes the state as in `db.meta`; a snapshot transfer sends this before its chunks.
    public func encoded() -> [UInt8] {
        var bytes: [UInt8] = []
        append(to: &bytes)
        return bytes
    }

    /// Decodes a state; nil if the bytes are malformed.
    public init?(decoding bytes: [UInt8]) {
        let read = bytes.withUnsafeBytes { all -> StoreState? in
            guard let start = all.baseAddress, all.count == Self.bytes else { return nil }
            var reader = ByteReader(start, count: all.count)
            return StoreState(&reader)
        }
        guard let read else { return nil }
        self = read
    }

    init?(_ reader: inout ByteReader) {
        guard let index = reader.integer(UInt64.self), let term = reader.integer(UInt64.self),
            let pageCount = reader.integer(UInt32.self), pageCount <= PageLimits.pagesMax,
            let databaseHash = reader.integer(UInt64.self),
            let revision = reader.integer(Int64.self),
            let compactedRevision = reader.integer(Int64.self),
            let formatAndSpare = reader.integer(Int64.self)
        else { return nil }
        self.init(
            index: index, term: term, pageCount: pageCount, databaseHash: databaseHash,
            header: StateHeader(
                revision: revision, compactedRevision: compactedRevision,
                formatAndSpare: formatAndSpare
            ))
    }
}

extension [UInt8] {
    /// Appends an integer, little-endian.
    mutating func append<Value: FixedWidthInteger>(_ value: Value) {
        Swift.withUnsafeBytes(of: value.littleEndian) { append(contentsOf: $0) }
    }
}
