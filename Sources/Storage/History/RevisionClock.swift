// RevisionClock.swift: decides whether the wall clock can be trusted to label (timestamp) revisions.
// Belongs here: cross-checking the wall clock. Never here: reading clocks, tables (RevisionTimes.swift).
// Source: Undo.md, "How times are recorded". The wall clock is checked against the process's monotonic clock, the
// clocks of the other members, and the newest recorded time. After a jump it is "on probation": it labels nothing until
// it has run steadily for a while.

/// The clocks of a member at one moment, in milliseconds.
package struct ClockReading: Equatable, Sendable {
    /// The wall clock, since 1970.
    package let wall: Int64
    /// A monotonic clock that keeps running while the host is suspended.
    package let monotonic: Int64
    /// How far the closest disagreeing clock is ahead of this one; 0 unless a majority of the clocks disagree.
    let peerLead: Int64
    /// Whether the peers that disagree with this clock make up at least half of all known clocks, this one included.
    let isDisputed: Bool

    /// Clocks that differ by no more than this agree.
    package static let toleranceMilliseconds: Int64 = 2000

    /// - Parameter peerOffsets: each peer's wall clock minus this member's monotonic clock.
    package init(wall: Int64, monotonic: Int64, peerOffsets: some Collection<Int64> = []) {
        self.wall = wall
        self.monotonic = monotonic
        let leads = peerOffsets.map { $0 - (wall - monotonic) }.filter {
            abs($0) > Self.toleranceMilliseconds
        }
        isDisputed = 2 * leads.count >= peerOffsets.count + 1
        let isOutvoted = 2 * leads.count > peerOffsets.count + 1
        peerLead = isOutvoted ? leads.min { (abs($0), $0) < (abs($1), $1) } ?? 0 : 0
    }

    package var second: Int64 { wall / 1000 }

    /// Whether a recorded time is ahead of this clock by more than the tolerance.
    fileprivate func isBehind(_ label: Int64) -> Bool {
        ClockJump(label: label, aheadOf: second) != nil
    }

    fileprivate var offset: Int64 { wall - monotonic }

    fileprivate func agrees(withOffset other: Int64) -> Bool {
        abs(offset - other) <= Self.toleranceMilliseconds
    }
}

/// Tracks whether this process's wall clock can be trusted.
package struct RevisionClock {
    package struct Evaluation {
        /// The time to record; nil while the clock is in doubt.
        package var second: Int64?
        /// Jumps to record or to retract.
        var jumps: [ClockJump] = []
    }

    /// The times that a working clock can show; a clock that is before 2026 is assumed to be unset, and is ignored.
    package static let plausibleSeconds: Range<Int64> = 1_767_225_600..<1 << 36
    /// How long a clock has to be steady after a jump before it is used again.
    static let probationMilliseconds: Int64 = 60_000

    /// The wall clock minus the monotonic clock when the wall clock was last trusted.
    private var offset: Int64?
    /// Whether the trusted clock has labeled a revision; if so, a jump makes those labels uncertain.
    private var hasLabeled = false
    /// Set during probation: the new offset, the jump's monotonic time, and its record (nil if no label is affected).
    private var probation: (offset: Int64, since: Int64, jump: ClockJump?)?
    /// Whether the clock has passed probation, and so overrules any recorded times that are ahead of it.
    private var overridesLaterTimes = false

    /// - Parameter start: the clocks at the start of the process.
    package init(start: ClockReading? = nil) {
        offset = start.flatMap { Self.plausibleSeconds.contains($0.second) ? $0.offset : nil }
    }

    /// The current time extrapolated from the last trusted clock, in seconds since 1970.
    package func estimate(_ reading: ClockReading) -> Int64 {
        offset.map { (reading.monotonic + $0) / 1000 } ?? (reading.wall + reading.peerLead) / 1000
    }

    /// Decides whether a reading can be trusted, and detects jumps.
    ///
    /// - Parameters:
    ///   - revision: the first revision to be labeled, or the next revision if there is none.
    ///   - newest: the latest recorded time, which another process may have recorded.
    ///   - labels: whether the caller will record the returned time.
    package mutating func evaluate(
        _ reading: ClockReading, revision: Int64 = 0, newest: Int64? = nil, labels: Bool = false
    ) -> Evaluation {
        #if SIMULATION
            if ArchiveBug.clockTrusted.isPlanted { return Evaluation(second: reading.second) }
        #endif
        guard Self.plausibleSeconds.contains(reading.second) else { return Evaluation() }
        guard reading.peerLead == 0 else {
            return distrustOutvotedClock(reading, revision: revision)
        }
        var evaluation = Evaluation()
        if newest ?? 0 <= reading.second { overridesLaterTimes = false }
        let found = contradiction(of: reading, newest: newest).map {
            ClockJump(revision: revision, from: $0, to: reading.second)
        }
        if let moved = probation, !reading.agrees(withOffset: moved.offset) {
            probation = nil
            if var jump = moved.jump {
                jump.isRetracted = found == nil
                evaluation.jumps.append(jump)
                // The clock has jumped again, to a time that fits the recorded times, so trust it without probation.
                if jump.isRetracted { offset = reading.offset }
            }
        }
        if probation == nil, found != nil || offset.map(reading.agrees) == false {
            probation = (reading.offset, reading.monotonic, found)
            overridesLaterTimes = false
        }
        if let (_, since, jump) = probation {
            // Report the jump with every batch, because an earlier batch may not have been committed.
            if let jump = jump ?? found {
                evaluation.jumps.append(jump)
                probation?.jump = jump
            }
            guard reading.monotonic - since >= Self.probationMilliseconds else { return evaluation }
            probation = nil
            offset = reading.offset
            hasLabeled = false
            overridesLaterTimes = true
        }
        offset = offset ?? reading.offset
        guard !reading.isDisputed, newest ?? 0 <= reading.second || overridesLaterTimes else {
            return evaluation
        }
        hasLabeled = hasLabeled || labels
        evaluation.second = reading.second
        return evaluation
    }

    /// The time that contradicts the reading: the last trusted clock's estimate, or the newest label; nil if none does.
    private func contradiction(of reading: ClockReading, newest: Int64?) -> Int64? {
        if hasLabeled, offset.map(reading.agrees) == false { return estimate(reading) }
        guard let newest, !overridesLaterTimes, reading.isBehind(newest) else { return nil }
        return newest
    }

    /// Stops trusting the clock because most peers disagree with it, and reports a jump if it has labeled revisions.
    private mutating func distrustOutvotedClock(_ reading: ClockReading, revision: Int64)
        -> Evaluation
    {
        guard offset.map(reading.agrees) == true else { return Evaluation() }
        defer {
            offset = nil
            hasLabeled = false
        }
        guard hasLabeled else { return Evaluation() }
        let majority = max(0, (reading.wall + reading.peerLead) / 1000)
        return Evaluation(jumps: [ClockJump(revision: revision, from: reading.second, to: majority)]
        )
    }
}

/// Detects when an idle leader must evaluate its clock, which otherwise happens only on writes.
package struct ClockMonitor {
    private var last: (reading: ClockReading, term: UInt64)?

    package init() {}

    /// Whether the clock has jumped, or most peers have begun to disagree with it, since the last call.
    ///
    /// The first call in a Raft term instead returns whether the clock is behind `newest`, the newest recorded time.
    package mutating func isCheckDue(_ reading: ClockReading, term: UInt64, newest: () -> Int64)
        -> Bool
    {
        defer { last = (reading, term) }
        guard let last, last.term == term else { return reading.isBehind(newest()) }
        return !reading.agrees(withOffset: last.reading.offset)
            || reading.peerLead != 0 && last.reading.peerLead == 0
    }
}
