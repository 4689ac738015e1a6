// Trial.swift: the result of one trial, which is a row of trials.csv, and the timeline of a series.
// Belongs here: these values. Never here: their files (TrialTable.swift, TimelineTable.swift).

/// The measurements and outcome of one trial.
package struct Trial: Sendable, Equatable {
    package var seed: UInt64
    package var outcome: Outcome
    /// The measurements; a column is absent if there was nothing to measure.
    private var values: [Column: Int] = [:]

    package init(seed: UInt64, outcome: Outcome = .never) {
        self.seed = seed
        self.outcome = outcome
    }

    /// The value of a column, in microseconds, thousandths of a percent or a count (see `Column.Unit`).
    package subscript(column: Column) -> Int? {
        get { values[column] }
        set { values[column] = newValue }
    }
}

/// A histogram of client responses over time, around the fault.
package struct Timeline: Sendable, Equatable {
    /// The width of a bucket.
    package let slice: Span
    /// How long before the fault the first slice begins.
    package let before: Span
    /// Completed writes per slice.
    package private(set) var writes: [Int]
    /// Completed reads per slice.
    package private(set) var reads: [Int]
    /// The number of trials that the counts are summed over.
    package private(set) var trials = 0

    /// Creates an empty timeline that extends to `length` after the fault.
    package init(slice: Span, length: Span) {
        self.slice = slice
        before = Span(microseconds: slice.microseconds * Self.slicesBefore)
        let count = Self.slicesBefore + length.microseconds / max(1, slice.microseconds)
        writes = Array(repeating: 0, count: count)
        reads = writes
    }

    private static let slicesBefore = 20

    /// Counts a response at `time` microseconds after the fault; negative times are before it.
    package mutating func note(at time: Int, isWrite: Bool) {
        let offset = time + before.microseconds
        guard offset >= 0, offset / slice.microseconds < writes.count else { return }
        if isWrite {
            writes[offset / slice.microseconds] += 1
        } else {
            reads[offset / slice.microseconds] += 1
        }
    }

    /// A copy with all counts reset to zero.
    var empty: Timeline {
        var result = self
        result.writes = writes.map { _ in 0 }
        result.reads = result.writes
        result.trials = 0
        return result
    }

    /// Sets one slice from a row of timeline.csv.
    mutating func set(at time: Int, trials: Int, writes: Int, reads: Int) {
        let index = (time + before.microseconds) / slice.microseconds
        guard self.writes.indices.contains(index) else { return }
        self.trials = trials
        self.writes[index] = writes
        self.reads[index] = reads
    }

    package mutating func endTrial() { trials += 1 }

    /// Adds the counts of other trials of the same series.
    package mutating func add(_ other: Timeline) {
        guard other.writes.count == writes.count else { return }
        for index in writes.indices {
            writes[index] += other.writes[index]
            reads[index] += other.reads[index]
        }
        trials += other.trials
    }
}
