// FormatTable.swift: the rows of `meta` that record the store's format and a change of it.
// Belongs here: reading and writing them. Never here: converting values (FormatConverter.swift).
// The row `format` is 1 or 2 in format 1, depending on whether auth is enabled, and the format plus one otherwise.
// Every release refuses a number that it does not know.

/// The format of a store, and where a change of it stands.
public struct FormatState: Equatable, Sendable {
    /// The format that a release must support to read the store.
    public var current: StoreFormat
    /// The format of new writes, which is lower than `current` while values are converted for a downgrade.
    public var target: StoreFormat
    /// Whether this is a new cluster that has yet to learn which format all its initial members support.
    public var isUndecided: Bool
    /// The next change whose value is to be converted; nil if all have the target's encoding.
    public var cursor: PackedRevision?
}

/// Access to the format; writes belong to the caller's transaction.
public struct FormatTable {
    private let connection: Connection
    private let meta: MetaTable

    /// The statements on a connection.
    public init(connection: Connection) {
        self.connection = connection
        meta = MetaTable(connection: connection)
    }

    /// The format that a release must support to read the store.
    public func current() throws(StorageError) -> StoreFormat {
        StoreFormat(version: UInt8(clamping: (try meta.value(.formatVersion) ?? 1) - 1))
    }

    /// Everything that is recorded.
    public func state() throws(StorageError) -> FormatState {
        let current = try current()
        let target = try meta.value(.formatTarget).map { StoreFormat(version: UInt8(clamping: $0)) }
        return FormatState(
            current: current, target: target ?? current,
            isUndecided: try meta.value(.formatUndecided) != nil,
            cursor: try meta.value(.formatCursor).map { PackedRevision(rawValue: $0) })
    }

    /// Leaves the choice of the format to the leader of a new cluster, unless values are encoded already.
    ///
    /// A restore or an import compresses nothing: each member runs its own, and versions of LZ4 differ in their output.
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

    /// Makes releases that know no users refuse a store with auth; they refuse later formats anyway.
    func recordAuth(hasAuth: Bool) throws(StorageError) {
        if try current() == .plain { try setPlain(hasAuth: hasAuth) }
    }

    private func setPlain(hasAuth: Bool) throws(StorageError) {
        try meta.set(
            .formatVersion, to: hasAuth ? Schema.formatVersionWithAuth : Schema.formatVersion)
    }
}
