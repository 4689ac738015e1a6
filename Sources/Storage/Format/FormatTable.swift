// FormatTable.swift: the rows of `meta` that record the store's format, and the progress of rewriting its values.
// Belongs here: reading and writing them. Never here: converting values (FormatConverter.swift).
// The row `format` holds 1 for format 1 (plain values), 2 for format 1 with auth enabled, and N + 1 for a later format
// N. A release refuses to open a store whose number it does not know.

/// The format of a store, and the progress of a conversion.
public struct FormatState: Equatable, Sendable {
    /// The format that a release must support to read the store.
    public var current: StoreFormat
    /// The format of new writes, which is lower than `current` while values are converted for a downgrade.
    public var target: StoreFormat
    /// Whether this is a new cluster that has yet to learn which format all its initial members support.
    public var isUndecided: Bool
    /// The revision of the next value to convert; nil if no conversion is in progress.
    public var cursor: PackedRevision?
}

/// The schedule and the progress of the cleanup, which replaces stale bases; 0.10.0 and earlier ignore both.
public struct CleanupState: Equatable, Sendable {
    /// When the last cleanup began, or else the first compaction, in seconds since 1970; nil before that.
    public var second: Int64?
    /// The newest base that the running cleanup replaces; nil if none is running.
    var end: Int64?

    /// Whether a cleanup has begun and not finished.
    public var isRunning: Bool { end != nil }
}

/// Reads and writes the format; writes are part of the caller's transaction.
public struct FormatTable {
    private let connection: Connection
    private let meta: MetaTable

    /// Prepares the statements on `connection`.
    public init(connection: Connection) {
        self.connection = connection
        meta = MetaTable(connection: connection)
    }

    /// The format that a release must support to read the store.
    public func current() throws(StorageError) -> StoreFormat {
        StoreFormat(version: UInt8(clamping: (try meta.value(.formatVersion) ?? 1) - 1))
    }

    /// Reads the format and the progress of a conversion.
    public func state() throws(StorageError) -> FormatState {
        let current = try current()
        let target = try meta.value(.formatTarget).map { StoreFormat(version: UInt8(clamping: $0)) }
        return FormatState(
            current: current, target: target ?? current,
            isUndecided: try meta.value(.formatUndecided) != nil,
            cursor: try meta.value(.formatCursor).map { PackedRevision(rawValue: $0) })
    }

    /// Marks the format as undecided, for a new cluster's leader to choose, unless the store has encoded values.
    ///
    /// Each member restores or imports on its own, and all must get the same bytes. LZ4 versions differ in their
    /// output, so a restore or an import does not compress values, and leaves that to the leader.
    public func beginCluster() throws(StorageError) {
        if try current() > .plain {
            guard try connection.integer("SELECT 1 FROM value_base LIMIT 1") == nil else { return }
            try meta.set(.formatTarget, to: 1)
            try finishConversion()
        }
        try meta.set(.formatUndecided, to: 1)
    }

    /// Records a new target format; `current` rises at once in an upgrade, but falls only at `finishConversion`.
    func change(to format: StoreFormat) throws(StorageError) {
        try meta.remove(.formatUndecided)
        let state = try state()
        guard format != state.target else { return }
        if format < state.current {
            try meta.set(.formatTarget, to: Int64(format.version))
        } else {
            try BaseTable.create(on: connection)
            try meta.remove(.formatTarget)
            try meta.set(.formatVersion, to: Int64(format.version) + 1)
        }
        try beginConversion(to: format)
    }

    /// Sets the cursor to the oldest revision for encoding, or to the newest for decoding, which runs backward.
    private func beginConversion(to format: StoreFormat) throws(StorageError) {
        let end = format == .plain ? "max" : "min"
        guard let first = try connection.integer("SELECT \(end)(rev) FROM log") else {
            return try finishConversion()
        }
        try meta.set(.formatCursor, to: first)
    }

    func continueConversion(at revision: Int64) throws(StorageError) {
        try meta.set(.formatCursor, to: revision)
    }

    /// Records that all values have the target's encoding.
    func finishConversion() throws(StorageError) {
        try meta.remove(.formatCursor)
        guard try meta.value(.formatTarget) != nil else { return }
        try meta.remove(.formatTarget)
        try setPlain(hasAuth: try meta.value(.authEnabled) != nil)
    }

    func cleanup() throws(StorageError) -> CleanupState {
        CleanupState(second: try meta.value(.cleanupTime), end: try meta.value(.cleanupEnd))
    }

    func record(_ cleanup: CleanupState) throws(StorageError) {
        if let second = cleanup.second { try meta.set(.cleanupTime, to: second) }
        guard let end = cleanup.end else { return try meta.remove(.cleanupEnd) }
        try meta.set(.cleanupEnd, to: end)
    }

    /// If the store has format 1, sets the row `format` to 2 with auth enabled and to 1 without, as every release does.
    func recordAuth(hasAuth: Bool) throws(StorageError) {
        if try current() == .plain { try setPlain(hasAuth: hasAuth) }
    }

    private func setPlain(hasAuth: Bool) throws(StorageError) {
        try meta.set(
            .formatVersion, to: hasAuth ? Schema.formatVersionWithAuth : Schema.formatVersion)
    }
}
