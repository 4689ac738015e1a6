// CatchUpStep.swift: one bounded scan of the key history (a "step"), shared by watches that still need past events.
// Belongs here: reading, matching, encoding each event once. Never here: choosing the watches, sending
// (WatchHub+CatchUp.swift).
// Source: Rules.md W4, W8-W10; event.go of Kubernetes' apiserver, which fails if an event lacks its previous value.
// Invariant: a step covers only whole revisions, so all its watches can continue from the same revision. A step that
// reaches a limit within a large revision pauses, and reads the rest in later turns of the event loop.

internal import Calls
internal import Etcd
internal import Member
internal import Storage

/// The events that one catch-up step finds; each watch's `pending` holds its indexes into `events`.
final class CatchUpStep {
    /// The watches that the step reads for; after reading, those whose events are not yet sent.
    ///
    /// No watch's `nextRevision` is below the step's first revision.
    var watchers: [Watcher]
    /// Whether the step starts at the longest-waiting watch rather than the one furthest behind; set by `WatchHub`.
    var isInQueueOrder = false
    /// Where reading starts, or resumes after a pause.
    private(set) var position: PackedRevision
    /// Whether the step paused within a revision, which it must finish before any event is sent.
    private(set) var isPaused = false
    /// The events in the order found; a change may be encoded twice, with and without its previous value.
    private(set) var events: [EncodedEvent] = []
    private(set) var eventBytes = 0
    /// The first revision that the step did not cover.
    private(set) var nextRevision: Int64
    private(set) var changesRead = 0
    /// The latest revision that matched a watch; a revision that exceeds the size limits ends the step.
    private var matchedRevision: Int64 = -1
    /// The index in `events` at which `matchedRevision` starts.
    private var matchedStart: Int32 = 0

    private let end: Int64
    private let matchesMax: Int
    private let bytesMax: Int
    private let charge: MemoryCharge
    private var index = WatchIndex()
    /// The revision being scanned.
    private var current: Int64
    private var matchedRevisionCount = 0
    /// The size of the events, counted once per watch that receives them.
    private var byteCount = 0
    /// The total number of entries in the watches' `pending` arrays.
    private var matchCount = 0
    /// The watches that match the current change.
    private var recipients: [Watcher] = []
    private var isReadingPrevious = false

    /// Requires `start <= end`.
    init(
        _ watchers: [Watcher], from start: Int64, through end: Int64, matchesMax: Int,
        bytesMax: Int,
        memory: ClientMemory
    ) {
        self.bytesMax = bytesMax
        charge = MemoryCharge(0, to: memory)
        self.watchers = watchers
        position = PackedRevision(main: start)
        self.end = end
        self.matchesMax = matchesMax
        nextRevision = start
        current = start - 1
        for watcher in watchers { index.insert(watcher) }
    }

    /// Reads up to `end` or a limit, and pauses if the limit falls within a revision.
    ///
    /// After a pause, the step reads only to the end of that revision.
    func read(_ reader: KeyReader) throws(StorageError) {
        let wasPaused = isPaused
        isPaused = false
        let bound = reader.stepBudget
        let changesBefore = changesRead
        let cursor = try ChangeCursor(reader: reader, from: position)
        defer {
            cursor.close()
            charge.bytes = heldBytes
        }
        while try cursor.next() {
            let revision = cursor.revision.main
            guard revision <= end else { break }
            if revision != current {
                // The first revision is always read, so that every step makes progress.
                let shouldStop = changesRead > 0 && (wasPaused || isFull || reader.isPast(bound))
                guard !shouldStop else {
                    nextRevision = revision
                    return
                }
                current = revision
            } else if changesRead > changesBefore {
                let count = changesRead - changesBefore
                guard count < WatchLimits.catchUpChangesMax, !reader.isPast(bound) else {
                    position = cursor.revision
                    isPaused = true
                    recipients = []
                    return
                }
            }
            changesRead += 1
            if heldBytes > bytesMax, matchedRevision == current, matchedRevisionCount > 1 {
                if watchers.contains(where: { $0.nextRevision < current }) {
                    return endBeforeCurrentRevision()
                }
                // The watches that matched earlier revisions have left the step, so stopping here would advance none.
                matchedRevisionCount = 1
            }
            try offer(cursor, reader)
        }
        nextRevision = end + 1
    }

    private var heldBytes: Int { eventBytes + events.count * 48 }

    /// Discards the current revision, which does not fit after the earlier ones; the next step starts with it.
    private func endBeforeCurrentRevision() {
        for watcher in watchers {
            while watcher.pending.last.map({ $0 >= matchedStart }) == true {
                watcher.pending.removeLast()
            }
        }
        events.removeSubrange(Int(matchedStart)...)
        eventBytes = events.byteCount
        nextRevision = current
    }

    /// Removes the watches that were canceled during a pause.
    func removeCanceled() {
        for watcher in watchers where watcher.isCanceled { release(watcher) }
        watchers.removeAll { $0.isCanceled }
    }

    /// Restricts the step to the watches in `waiting`, which have not received its events yet.
    func keep(for waiting: [Watcher]) {
        watchers = waiting
        recipients = []
        index = WatchIndex()
    }

    /// After a read error, the watches that need the unreadable data; the other watches can continue.
    var blockedWatchers: [Watcher] {
        if isReadingPrevious { return recipients.filter(\.wantsPrevious) }
        let last = max(position.main, current)
        return watchers.filter { $0.nextRevision <= last }
    }

    private var isFull: Bool {
        heldBytes > bytesMax || changesRead >= WatchLimits.catchUpChangesMax
            || matchedRevisionCount >= WatchLimits.catchUpRevisionsMax
            || hasReachedByteLimit
    }

    var hasReachedByteLimit: Bool { byteCount >= WatchLimits.catchUpBytesMax }

    /// Adds a change to each watch that matches it and has not seen it.
    private func offer(_ cursor: ChangeCursor, _ reader: KeyReader) throws(StorageError) {
        let record = cursor.record
        let revision = current
        recipients.removeAll(keepingCapacity: true)
        index.forEachWatcher(of: Bytes(Array(cursor.key))) { watcher in
            var isNew = revision >= watcher.nextRevision
            #if SIMULATION
                if ServerBug.sharedReadRepeats.isPlanted {
                    isNew = revision + 1 >= watcher.nextRevision
                }
            #endif
            guard isNew, watcher.wants(isDelete: !record.isLive) else { return }
            recipients.append(watcher)
        }
        guard !recipients.isEmpty else { return }
        if heldBytes > bytesMax, matchedRevision == revision {
            // This revision alone exceeds the step's memory limit. If a watch already matched some of its events, a
            // `RevisionTransfer` streams the revision to that watch. The other recipients wait for a later step.
            for watcher in recipients {
                if !watcher.pending.isEmpty {
                    watcher.nextRevision = revision
                    watcher.awaitsTransfer = true
                }
                release(watcher)
            }
            let leaving = Set(recipients.map(ObjectIdentifier.init))
            return watchers.removeAll { leaving.contains(ObjectIdentifier($0)) }
        }
        if matchedRevision != revision {
            matchedRevision = revision
            matchedStart = Int32(events.count)
            matchedRevisionCount += 1
        }
        let hasPrevious = Self.hasPrevious(cursor, record)
        var plain: Int32?
        var full: Int32?
        for watcher in recipients {
            // At the limit on matches, postpone the watch, unless all matches are its own: one watch must advance.
            guard matchCount < matchesMax || matchCount == watcher.pending.count else {
                postpone(watcher)
                continue
            }
            let wantsFull = hasPrevious && watcher.wantsPrevious
            let eventIndex: Int32
            if let known = wantsFull ? full : plain {
                eventIndex = known
            } else {
                eventIndex = Int32(events.count)
                if wantsFull {
                    events.append(try encodeWithPrevious(cursor, record, reader))
                    full = eventIndex
                } else {
                    events.append(try Self.encode(cursor, record))
                    plain = eventIndex
                }
                eventBytes += events[Int(eventIndex)].field.count
            }
            watcher.pending.append(eventIndex)
            matchCount += 1
            byteCount += events[Int(eventIndex)].field.count
        }
    }

    /// Moves a watch to a later step, which reads its events again.
    private func postpone(_ watcher: Watcher) {
        release(watcher)
        watchers.removeAll { $0 === watcher }
    }

    private func release(_ watcher: Watcher) {
        matchCount -= watcher.pending.count
        watcher.pending = []
        index.remove(watcher)
    }

    // Whether a change has a previous value; if not, one encoding serves watches with and without `prev_kv`.
    static func hasPrevious(_ cursor: ChangeCursor, _ record: KeyRecord) -> Bool {
        #if SIMULATION
            if ServerBug.watchPreviousLost.isPlanted { return false }
        #endif
        return record.version != 1 && cursor.previous.rawValue != 0
    }

    private func encodeWithPrevious(
        _ cursor: ChangeCursor, _ record: KeyRecord, _ reader: KeyReader
    ) throws(StorageError) -> EncodedEvent {
        let new = try cursor.value()
        isReadingPrevious = true
        let encoded = try EncodedEvent.make(cursor, record, value: new, previousFrom: reader)
        isReadingPrevious = false
        return encoded
    }

    private static func encode(_ cursor: ChangeCursor, _ record: KeyRecord) throws(StorageError)
        -> EncodedEvent
    {
        EncodedEvent.make(key: cursor.key, record: record, value: try cursor.value(), previous: nil)
    }
}

extension EncodedEvent {
    /// Encodes the change at the cursor, and includes the key's previous value unless that value is compacted.
    static func make(
        _ cursor: ChangeCursor, _ record: KeyRecord, value new: UnsafeRawBufferPointer,
        previousFrom reader: KeyReader
    ) throws(StorageError) -> EncodedEvent {
        let encoded = try reader.withChange(cursor.previous, before: record.revision.main) {
            key, previous, value in
            make(
                key: cursor.key, record: record, value: new,
                previous: previous.isLive
                    ? KeyValueView(key: key, record: previous, value: value) : nil)
        }
        return encoded ?? make(key: cursor.key, record: record, value: new, previous: nil)
    }
}
