// FormatTable.swift: the rows of `meta` that record the store's format and any conversion in progress.
// Belongs here: reading and writing them. Never here: converting values (FormatConverter.swift).
// In format 1, the row `format` holds 1, or 2 if auth is enabled. In later formats it holds the format plus one.
// Every release refuses a number that it does not know.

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

    /// Lets the leader of a new cluster choose the format, unless the store already has encoded values.
    ///
    /// A restore or an import does not compress: each member runs it separately, and LZ4 versions differ in output.
    public func beginCluster() throws(StorageError) {
        if try current() > .plain {
            guard try connection.integer("SELECT 1 FROM value_base LIMIT 1") == nil else { return }
            try meta.set(.formatTarget, to: 1)
            try finishConversion()
        }
        try meta.set(.formatUndecided, to: 1)
    }

    /// Records a new target: a higher format is in effect at once, a lower one after `finishConversion`.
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

    /// Values are encoded from the oldest change on, and decoded from the newest back.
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

    /// Records whether auth is on, so that releases without auth refuse the store; they refuse format 2 anyway.
    func recordAuth(hasAuth: Bool) throws(StorageError) {
        if try current() == .plain { try setPlain(hasAuth: hasAuth) }
    }

    private func setPlain(hasAuth: Bool) throws(StorageError) {
        try meta.set(
            .formatVersion, to: hasAuth ? Schema.formatVersionWithAuth : Schema.formatVersion)
    }
}
