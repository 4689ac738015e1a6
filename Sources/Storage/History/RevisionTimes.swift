// RevisionTimes.swift: the table that maps revisions to their timestamps ("labels") from the leader's wall clock.
// Belongs here: recording, trimming and looking up times. Never here: clocks, or any decision that depends on a time.
// Source: Undo.md, "How times are recorded". Each row covers a range of revisions. A leader records nothing while it
// distrusts its clock, so the revisions between two rows may have no time.

internal import BinarySearch

/// Consecutive revisions that were created in the same second.
package struct TimeSpan: Equatable, Sendable {
    package var first: Int64
    package var last: Int64
    /// Seconds since 1970.
    package var second: Int64

    package init(first: Int64, last: Int64, second: Int64) {
        self.first = first
        self.last = last
        self.second = second
    }
}

/// The candidates for the revision that was current at the start of a given second.
package struct TimeLookup: Equatable, Sendable {
    /// The candidates, or a single revision if it is known exactly; 0 means a time before the first record.
    package var revisions: ClosedRange<Int64>
    /// The result if the timestamps are taken at face value; nil unless a clock jump has widened `revisions`.
    package var labeled: Int64?

    package init(revisions: ClosedRange<Int64>, labeled: Int64? = nil) {
        self.revisions = revisions
        self.labeled = labeled
    }
}

/// Reads the table `revision_time`, which a store of an older release lacks.
package struct RevisionTimes {
    package static let table = "revision_time"

    private let connection: Connection
    private let exists: Bool
    private let atOrBefore: Statement
    private let ascending: Statement

    package init(connection: Connection) throws(StorageError) {
        self.connection = connection
        exists = try Schema.hasTable(Self.table, on: connection)
        let columns = "SELECT first, last, second FROM revision_time"
        atOrBefore = connection.statement("\(columns) WHERE first <= ? ORDER BY first DESC LIMIT 1")
        ascending = connection.statement("\(columns) WHERE first > ? ORDER BY first")
    }

    /// The newest span that begins at or before a revision.
    package func span(atOrBefore revision: Int64) throws(StorageError) -> TimeSpan? {
        try row(of: atOrBefore, revision)
    }

    private func row(of statement: Statement, _ revision: Int64) throws(StorageError) -> TimeSpan? {
        guard exists else { return nil }
        defer { statement.reset() }
        statement.bind(1, revision)
        guard try statement.step() else { return nil }
        return TimeSpan(
            first: statement.integer(0), last: statement.integer(1), second: statement.integer(2))
    }

    /// The second in which a revision was created; nil if it is not recorded.
    package func second(of revision: Int64) throws(StorageError) -> Int64? {
        try span(atOrBefore: revision).flatMap { $0.last >= revision ? $0.second : nil }
    }

    /// The spans of the revisions after `start` and up to `end`, clipped to that range.
    package func spans(after start: Int64, through end: Int64) throws(StorageError) -> [TimeSpan] {
        var spans: [TimeSpan] = []
        var revision = end
        while revision > start, let span = try span(atOrBefore: revision), span.last > start {
            spans.append(
                TimeSpan(
                    first: max(span.first, start + 1), last: min(span.last, end),
                    second: span.second))
            revision = span.first - 1
        }
        return spans.reversed()
    }

    /// The recorded jumps of the clock, oldest first.
    package func jumps() throws(StorageError) -> [ClockJump] {
        try ClockJumpList(connection: connection).jumps
    }

    /// Finds the revision at the start of a second.
    ///
    /// - Parameter now: the reader's clock; a recorded time ahead of it counts as another jump.
    package func lookUp(_ second: Int64, now: Int64? = nil) throws(StorageError) -> TimeLookup {
        let ahead = ClockJump(label: try span(atOrBefore: .max)?.second ?? 0, aheadOf: now)
        let labels = try jumps().including(ahead).labels(at: second)
        let labeled = try revisions(atLabel: second)
        guard labels.lowerBound < labels.upperBound else { return TimeLookup(revisions: labeled) }
        let earliest = try revisions(atLabel: labels.lowerBound).lowerBound
        let widened = earliest...max(earliest, try revisions(atLabel: labels.upperBound).upperBound)
        return TimeLookup(
            revisions: widened, labeled: widened == labeled ? nil : max(1, labeled.lowerBound))
    }

    /// The candidates, ignoring clock jumps: the last revision labeled before `second`, and unlabeled ones after it.
    private func revisions(atLabel second: Int64) throws(StorageError) -> ClosedRange<Int64> {
        let current = try KeyReader(connection: connection).currentRevision()
        let low =
            try (1..<current + 1).partitionPoint { (revision) throws(StorageError) in
                try span(atOrBefore: revision)?.second ?? .min < second
            } - 1
        // The next span begins at `low + 1`, if there is one.
        let latest = max(1, low)
        return min(try span(atOrBefore: low)?.last ?? 0, latest)...latest
    }
}

/// Records times inside the writer's open transaction; confined to the replica loop.
package final class RevisionTimeWriter {
    /// How long the times of compacted revisions are kept, so that the continuous backup can still look them up.
    private static let keptSeconds: Int64 = 86_400
    private static let trimmedRowsMax = 64
    private static let droppedRowsMax = 10_000

    private let times: RevisionTimes
    private let insert: Statement
    private let extend: Statement
    private let trim: Statement
    private let drop: Statement
    private var newest: TimeSpan?
    private var jumps: ClockJumpList

    package init(connection: Connection) throws(StorageError) {
        times = try RevisionTimes(connection: connection)
        insert = connection.statement("INSERT OR REPLACE INTO revision_time VALUES(?, ?, ?)")
        extend = connection.statement("UPDATE revision_time SET last = ?2 WHERE first = ?1")
        let delete =
            "DELETE FROM revision_time WHERE first IN (SELECT first FROM revision_time ORDER BY first"
        trim = connection.statement(
            "\(delete) LIMIT \(Self.trimmedRowsMax)) AND last < ? AND second < ?")
        drop = connection.statement("\(delete) DESC LIMIT \(Self.droppedRowsMax)) AND second > ?")
        newest = try times.span(atOrBefore: .max)
        jumps = try ClockJumpList(connection: connection)
    }

    /// Records when a new or restored store began to serve, as the time of its first revision.
    package func recordStart(
        at revision: Int64, _ reading: ClockReading, by clock: inout RevisionClock
    )
        throws(StorageError)
    {
        guard newest?.last ?? 0 < revision else { return }
        try record(revision...revision, reading, by: &clock, compacted: 0)
    }

    /// Records any clock jumps, for a batch that creates no revisions.
    package func check(
        _ reading: ClockReading, by clock: inout RevisionClock, before revision: Int64
    )
        throws(StorageError)
    {
        for jump in clock.evaluate(reading, revision: revision, newest: newest?.second).jumps {
            try jumps.set(jump)
        }
    }

    /// Records the time of a batch's revisions, unless the clock is in doubt; recorded times never decrease.
    package func record(
        _ revisions: ClosedRange<Int64>, _ reading: ClockReading, by clock: inout RevisionClock,
        compacted: Int64
    ) throws(StorageError) {
        let verdict = clock.evaluate(
            reading, revision: revisions.lowerBound, newest: newest?.second, labels: true)
        for jump in verdict.jumps { try jumps.set(jump) }
        guard let second = verdict.second else { return }
        if newest?.second ?? second > second {
            drop.bind(1, second)
            try drop.run()
            newest = try times.span(atOrBefore: .max)
            // Record nothing while rows with later times remain; the next batch deletes more of them.
            if newest?.second ?? second > second { return }
        }
        if let span = newest, span.second == second, span.last + 1 == revisions.lowerBound {
            extend.bind(1, span.first)
            extend.bind(2, revisions.upperBound)
            try extend.run()
            newest?.last = revisions.upperBound
            return
        }
        trim.bind(1, compacted)
        trim.bind(2, second - Self.keptSeconds)
        try trim.run()
        if let oldest = jumps.jumps.first, oldest.revision < compacted,
            oldest.to < second - Self.keptSeconds, !oldest.affects(second - Self.keptSeconds),
            try times.span(atOrBefore: oldest.revision) == nil
        {
            try jumps.remove(before: oldest.revision + 1)
        }
        insert.bind(1, revisions.lowerBound)
        insert.bind(2, revisions.upperBound)
        insert.bind(3, second)
        try insert.run()
        newest = TimeSpan(first: revisions.lowerBound, last: revisions.upperBound, second: second)
    }
}
