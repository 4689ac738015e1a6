// Trial.swift: what one trial gave: a row of trials.csv.
// Belongs here: the row. Never here: files (TrialTable.swift).

/// What one trial gave.
package struct Trial: Sendable, Equatable {
    /// What fixed all chance in it.
    package var seed: UInt64
    /// How it ended.
    package var outcome: Outcome
    /// What was measured, by the places of `Column.allCases`; nil where there was nothing to measure.
    private var values: [Int?]

    /// Makes a row without values.
    package init(seed: UInt64, outcome: Outcome = .never) {
        self.seed = seed
        self.outcome = outcome
        values = Column.allCases.map { _ in nil }
    }

    /// What a column has: in the smallest parts of its unit.
    package subscript(column: Column) -> Int? {
        get { values[Self.columnIndex(column)] }
        set { values[Self.columnIndex(column)] = newValue }
    }

    private static func columnIndex(_ column: Column) -> Int {
        Column.allCases.firstIndex(of: column) ?? 0
    }
}

/// Answers that clients got around the fault, counted by slices of time.
package struct Timeline: Sendable, Equatable {
    /// How long a slice is.
    package let slice: Span
    /// How long before the fault the first one begins.
    package let before: Span
    /// Answered writes of each slice.
    package private(set) var writes: [Int]
    /// Answered reads of each slice.
    package private(set) var reads: [Int]
    /// How many trials are in it.
    package private(set) var trials = 0

    /// Makes an empty one, of slices that reach to the end of a trial.
    package init(slice: Span, length: Span) {
        self.slice = slice
        before = Span(microseconds: slice.microseconds * Self.slicesBefore)
        let count = Self.slicesBefore + length.microseconds / max(1, slice.microseconds)
        writes = Array(repeating: 0, count: count)
        reads = writes
    }

    /// Slices before the fault.
    private static let slicesBefore = 20

    /// Counts an answer so many microseconds after the fault, or before it.
    package mutating func note(at time: Int, isWrite: Bool) {
        let offset = time + before.microseconds
        guard offset >= 0, offset / slice.microseconds < writes.count else { return }
        if isWrite {
            writes[offset / slice.microseconds] += 1
        } else {
            reads[offset / slice.microseconds] += 1
        }
    }

    /// One like it without answers.
    var empty: Timeline {
        var result = self
        result.writes = writes.map { _ in 0 }
        result.reads = result.writes
        result.trials = 0
        return result
    }

    /// Takes a slice as a file has it.
    mutating func set(at time: Int, trials: Int, writes: Int, reads: Int) {
        let index = (time + before.microseconds) / slice.microseconds
        guard self.writes.indices.contains(index) else { return }
        self.trials = trials
        self.writes[index] = writes
        self.reads[index] = reads
    }

    /// Counts a trial as done.
    package mutating func endTrial() { trials += 1 }

    /// Adds what other trials of the same series gave.
    package mutating func add(_ other: Timeline) {
        guard other.writes.count == writes.count else { return }
        for index in writes.indices {
            writes[index] += other.writes[index]
            reads[index] += other.reads[index]
        }
        trials += other.trials
    }
}
