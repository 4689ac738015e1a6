// RangeCursor.swift: a cursor over the keys of a range, at the current or an earlier revision.
// Belongs here: stepping. Never here: limits, sorting, encoding (Member/Range).
// Source: Rules.md R3 (key order), R8 (history), R14 (deleted keys are not returned).

/// How much of each value a cursor reads.
public enum ValueNeed: Sendable {
    case none
    /// Only the length, which does not require reading the value.
    case length
    case full
}

/// Iterates over a range in key order; returned bytes are valid until the next `next()` or `suspend()`.
///
/// Cursors share the reader's prepared statements: one for each combination of `KeyReader.Shape` and `RangeEnd` case.
/// Two cursors that use the same statement must not be open at the same time.
public final class RangeCursor {
    private let reader: KeyReader
    private let statement: Statement
    private let values: ValueNeed
    // The last revision that is visible; nil to read the newest state.
    private let asOf: PackedRevision?
    // Where a paused search through the current key's history resumes; nil if no search is paused.
    private var searchPosition: PackedRevision?
    // The key at which the cursor is suspended; nil while the statement is active or has not started.
    private var suspendedAt: [UInt8]?
    private var oldValue: [UInt8] = []
    private var oldValueCount = 0
    private(set) var isDone = false
    private var rowCount = 0
    // The key at which the statement last started, whether it resumed there, and `rowCount` before that row. `rewind`
    // finds its position from these, so that no row pays for a copy of its key.
    private var origin: (key: [UInt8], isResumed: Bool, rowCount: Int)
    /// The number of rows between two updates of `KeyReader.work` during a scan, so that budgets notice a long scan.
    static let rowsPerWorkUpdate = 1_024
    // When this budget runs out, `next` calls `mayContinue` and starts a new one.
    private var budget: ReadBudget
    /// The record of the key under the cursor.
    public private(set) var record = KeyRecord.missing

    /// Opens a cursor before the first key of the range.
    ///
    /// - Parameter revision: a main revision at or after the compacted one, or nil for the newest state.
    public init(
        reader: KeyReader, from key: UnsafeRawBufferPointer, to end: RangeEnd,
        at revision: Int64?, values: ValueNeed
    ) throws(StorageError) {
        self.reader = reader
        self.values = values
        origin = (Array(key), false, 0)
        asOf = revision.map { PackedRevision.last(of: $0) }
        budget = RangeCursor.newBudget(for: reader)
        let shape: KeyReader.Shape =
            switch values {
            case _ where asOf != nil: .records
            case .none: .records
            case .length: .lengths
            case .full: .values
            }
        statement = try reader.scan(shape, from: key, to: end)
    }

    deinit {
        close()
    }

    /// Closes the cursor and resets its statement.
    public func close() {
        guard !isDone else { return }
        isDone = true
        reader.finish(statement)
    }

    /// Resets the statement but remembers the position, from which the next move continues.
    ///
    /// The next move must be in the same transaction, because the cursor must find the same row again.
    public func suspend() {
        guard !isDone, suspendedAt == nil, statement.hasRow else { return }
        suspendedAt = Array(key)
        reader.finish(statement)
    }

    /// Suspends the cursor before the row whose move or value has stopped at an uncached page (`Connection.attempt`).
    ///
    /// - Returns: the key from which the next move reads.
    package func rewind() throws(StorageError) -> [UInt8] {
        reader.finish(statement)
        let completed = rowCount - origin.rowCount - 1
        if completed == 0, origin.isResumed {
            suspendedAt = origin.key
            return origin.key
        }
        rowCount = rowCount - 1
        searchPosition = nil
        if completed > 0 { suspendedAt = try reader.key(from: origin.key, offset: completed - 1) }
        return suspendedAt ?? origin.key
    }

    // Moves back to the key at which the cursor was suspended, not past it: its history search may be unfinished.
    private func resume(at suspendedKey: [UInt8]) throws(StorageError) {
        suspendedAt = nil
        origin = (suspendedKey, true, rowCount - 1)
        suspendedKey.withUnsafeBytes { statement.bind(1, copying: $0) }
        guard try statement.step(), key.elementsEqual(suspendedKey) else {
            throw KeyReader.missingRowError
        }
    }

    /// The key under the cursor.
    public var key: UnsafeRawBufferPointer { statement.bytes(0) }

    /// Passes the value under the cursor to `body`; the value is empty unless `.full` was requested.
    @inline(__always)
    public func withValue<Result>(_ body: (UnsafeRawBufferPointer) -> Result) throws(StorageError)
        -> Result
    {
        if asOf != nil { return oldValue.withUnsafeBytes { body($0) } }
        guard case .full = values else {
            return body(UnsafeRawBufferPointer(start: nil, count: 0))
        }
        return body(try reader.value(statement, 5))
    }

    /// The length of the value under the cursor; 0 if `.none` was requested.
    public var valueCount: Int {
        switch values {
        case .none: 0
        case .length: asOf == nil ? statement.valueByteCount(5) : oldValueCount
        case .full: asOf == nil ? statement.valueByteCount(5) : oldValue.count
        }
    }

    /// The result of `move(until:)`.
    public enum Move: Sendable {
        /// The cursor is at the next key.
        case key
        /// The budget ran out; the next move continues from here.
        case paused
        /// There are no more keys.
        case end
    }

    /// Moves to the next key of the range, however long that takes; false at the end.
    ///
    /// - Parameter mayContinue: Called periodically, even while skipping deleted keys or history; false ends the scan.
    public func next(while mayContinue: () -> Bool = { true }) throws(StorageError) -> Bool {
        while true {
            switch try move(until: budget) {
            case .key: return true
            case .end: return false
            case .paused:
                guard mayContinue() else { return false }
                budget = Self.newBudget(for: reader)
            }
        }
    }

    // About 0.5 ms of reading, or longer if the disk is slow.
    private static func newBudget(for reader: KeyReader) -> ReadBudget {
        ReadBudget(of: reader, work: 20_000, pageLoads: 10)
    }

    /// Moves to the next key, or returns `.paused` if the budget is used up first.
    ///
    /// - Parameter budget: Limits the work spent on skipping deleted keys and changes after the requested revision. The
    ///   first move after `suspend` makes progress even if the budget is already used up.
    public func move(until budget: ReadBudget) throws(StorageError) -> Move {
        precondition(!isDone, "a finished cursor was moved")
        if let suspendedAt {
            try resume(at: suspendedAt)
        } else if reader.isPast(budget) {
            return .paused
        }
        guard let asOf else { return try moveInNewest(until: budget) }
        repeat {
            if searchPosition == nil {
                guard try stepToRow() else { return .end }
            }
            let newest = searchPosition ?? PackedRevision(rawValue: statement.integer(1))
            let historical = try reader.revision(of: newest, asOf: asOf, until: budget)
            guard historical <= asOf else {
                searchPosition = historical
                return .paused
            }
            let exists = try load(historical)
            searchPosition = nil
            if exists { return .key }
        } while !reader.isPast(budget)
        return .paused
    }

    private func moveInNewest(until budget: ReadBudget) throws(StorageError) -> Move {
        repeat {
            guard try stepToRow() else { return .end }
            record = newestRecord
            if record.isLive { return .key }
        } while !reader.isPast(budget)
        return .paused
    }

    // Steps to the next row of the key index, which may be a deleted key's; false at the end of the range.
    private func stepToRow() throws(StorageError) -> Bool {
        rowCount += 1
        guard try statement.step() else {
            close()
            return false
        }
        if rowCount % Self.rowsPerWorkUpdate == 0 { reader.count(statement) }
        return true
    }

    private var newestRecord: KeyRecord { KeyRecord(statement, from: 1) }

    // Loads the key's version at `historical`; returns false if the key did not exist then.
    private func load(_ historical: PackedRevision) throws(StorageError) -> Bool {
        guard historical.rawValue != 0 else { return false }
        if historical.rawValue == statement.integer(1) {
            // The usual case: the key is unchanged since the requested revision, so the key index has its record.
            record = newestRecord
            guard record.isLive else { return false }
            if case .none = values { return true }
        }
        let isLive: Bool?
        if case .full = values {
            isLive = try reader.withChange(at: historical) { _, record, value in
                self.record = record
                oldValue.removeAll(keepingCapacity: true)
                oldValue.append(contentsOf: value)
                return record.isLive
            }
        } else {
            isLive = try reader.withRecord(at: historical) { _, record, valueCount in
                self.record = record
                oldValueCount = valueCount
                return record.isLive
            }
        }
        return isLive ?? false
    }
}
