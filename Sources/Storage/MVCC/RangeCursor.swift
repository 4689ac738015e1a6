// RangeCursor.swift: one pass over the keys of a range, now or at an old revision.
// Belongs here: stepping. Never here: limits, sorting, encoding (Member/Range).
// Source: Rules.md R3 (key order), R8 (history), R14 (deleted keys are not returned).

/// What a pass brings along of each value.
public enum ValueNeed: Sendable {
    /// Nothing.
    case none
    /// Its length, without reading it.
    case length
    /// All of it.
    case full
}

/// A pass over a range in ascending key order; its bytes are valid until the next `next()` or `suspend()`.
///
/// A cursor uses the reader's prepared statement: one cursor of
/// a kind at a time on a reader.
public final class RangeCursor {
    private let reader: KeyReader
    private let statement: Statement
    private let values: ValueNeed
    // nil reads the newest state; else the last place that counts.
    private let asOf: PackedRevision?
    // How far the search has come for what the statement's key was then; nil if none was paused.
    private var searchPosition: PackedRevision?
    // The key at which the pass rests; nil while the statement is under way, or has yet to begin.
    private var suspendedAt: [UInt8]?
    private var oldValue: [UInt8] = []
    private var oldValueCount = 0
    private(set) var isDone = false
    private var rowCount = 0
    /// The reader's `work` is that many rows behind a pass at most.
    static let rowsPerCount = 1_024
    // Where `next` asks whether it may go on.
    private var budget: ReadBudget
    /// The record of the key under the cursor.
    public private(set) var record = KeyRecord.missing

    /// Begins a pass.
    ///
    /// - Parameter revision: a main revision at or after the compacted one, or nil for the newest state.
    public init(
        reader: KeyReader, from key: UnsafeRawBufferPointer, to end: RangeEnd,
        at revision: Int64?, values: ValueNeed
    ) throws(StorageError) {
        self.reader = reader
        self.values = values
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

    /// Ends the pass and frees the statement.
    public func close() {
        guard !isDone else { return }
        isDone = true
        reader.finish(statement)
    }

    /// Ends the statement between two moves; the next one goes on from here.
    ///
    /// To be called within the transaction in which that one follows: it needs the same state.
    public func suspend() {
        guard !isDone, suspendedAt == nil, statement.hasRow else { return }
        suspendedAt = Array(key)
        reader.finish(statement)
    }

    // Stands at the key again at which the pass rests: a search for what it was may go on there.
    private func resume(at suspendedKey: [UInt8]) throws(StorageError) {
        suspendedAt = nil
        suspendedKey.withUnsafeBytes { statement.bind(1, copying: $0) }
        guard try statement.step(), key.elementsEqual(suspendedKey) else { throw KeyReader.missingRowError }
    }

    /// The key under the cursor.
    public var key: UnsafeRawBufferPointer { statement.bytes(0) }

    /// Passes the value under the cursor; empty where values were not asked for.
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

    /// The length of the value under the cursor; 0 where values were not asked for.
    public var valueCount: Int {
        switch values {
        case .none: 0
        case .length: asOf == nil ? statement.valueCount(5) : oldValueCount
        case .full: asOf == nil ? statement.valueCount(5) : oldValue.count
        }
    }

    /// What became of a move.
    public enum Move: Sendable {
        /// The cursor is at the next key.
        case key
        /// Reading has cost more than it may: the next move goes on from here.
        case paused
        /// There are no more keys.
        case end
    }

    /// Moves to the next key of the range, however long that takes; false at the end.
    ///
    /// - Parameter mayContinue: Asked from time to time, also as long as nothing but deleted keys comes, or changes of one
    ///   key; false ends the pass.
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

    // After some 0.5 ms, or longer if the disk is slow.
    private static func newBudget(for reader: KeyReader) -> ReadBudget {
        ReadBudget(of: reader, work: 20_000, pageLoads: 10)
    }

    /// Moves to the next key of the range, or a part of the way: past deleted keys, and at an old revision past all
    /// changes of keys since then.
    ///
    /// - Parameter budget: It pauses once the reader is past that. A pass that has rested gets on all the same.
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
            searchPosition = nil
            if try load(historical) { return .key }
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

    // The next row of the key index, which may be a deleted key's; false at the end of the pass.
    private func stepToRow() throws(StorageError) -> Bool {
        guard try statement.step() else {
            close()
            return false
        }
        rowCount += 1
        if rowCount % Self.rowsPerCount == 0 { reader.count(statement) }
        return true
    }

    private var newestRecord: KeyRecord { KeyRecord(statement, from: 1) }

    // Takes over the change that counted then; false if the key did not exist.
    private func load(_ historical: PackedRevision) throws(StorageError) -> Bool {
        guard historical.rawValue != 0 else { return false }
        if historical.rawValue == statement.integer(1) {
            // Most keys have not changed since: the key index has all but the value.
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
