// CatchUpStep.swift: one pass over a part of the history, for all watches that want something of it.
// Belongs here: reading, matching, encoding each event once. Never here: who takes part, sending
// (WatchHub+CatchUp.swift).
// Source: Rules.md W4, W8-W10; event.go of Kubernetes' apiserver, which fails without a previous value.
// Invariant: a revision is looked at as a whole or not at all, so all watches can go on from the same one. A large one
// takes several turns of the loop.

internal import Calls
internal import Etcd
internal import Member
internal import Storage

/// What one step of catching up finds; the watches keep in `pending` which events are theirs.
final class CatchUpStep {
    /// The watches it reads for; once it has read, those that still wait for what is theirs.
    ///
    /// None of them needs anything from before the revision with which it begins.
    var watchers: [Watcher]
    /// Whether it reads for the watch that has waited longest, although another is further behind; kept by the hub.
    var isOutOfTurn = false
    /// Where it begins to read, or goes on after a pause.
    private(set) var position: PackedRevision
    /// Whether it paused within a revision, and has to read on before anybody gets what it found.
    private(set) var isPaused = false
    /// Events, in the order found: those with the previous value beside those without.
    private(set) var events: [EncodedEvent] = []
    /// Bytes of all of them.
    private(set) var eventBytes = 0
    /// The first revision that the step did not look at.
    private(set) var nextRevision: Int64
    /// Changes looked at.
    private(set) var changesRead = 0
    /// The last revision of which somebody wanted something: only that one may be large.
    private var matchedRevision: Int64 = -1
    /// Where in `events` it begins.
    private var matchedStart: Int32 = 0

    private let end: Int64
    private let matchesMax: Int
    private let bytesMax: Int
    private let charge: MemoryCharge
    private var index = WatchIndex()
    /// The revision being looked at.
    private var current: Int64
    /// Revisions of which somebody wanted something.
    private var revisions = 0
    /// Bytes of events, counted for each watch that gets them.
    private var byteCount = 0
    /// Places in `events` that all watches together have noted.
    private var matchCount = 0
    /// Who wants the change being looked at.
    private var recipients: [Watcher] = []
    private var isReadingPrevious = false

    /// Prepares a step from a revision that is not after `end`.
    init(
        _ watchers: [Watcher], from start: Int64, through end: Int64, matchesMax: Int, bytesMax: Int,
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

    /// Reads up to the end, or to a bound; if that lies within a revision, it pauses there.
    ///
    /// After a pause it goes on to the end of that revision.
    func read(_ reader: KeyReader) throws(StorageError) {
        let wasPaused = isPaused
        isPaused = false
        let bound = reader.stepBound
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
                // The first one is read whatever it costs: somebody goes on with each step.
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
            if heldBytes > bytesMax, matchedRevision == current, revisions > 1 {
                if watchers.contains(where: { $0.nextRevision < current }) {
                    return endBeforeCurrentRevision()
                }
                // The earlier revisions were for watches that are left out, so ending here would advance nobody.
                revisions = 1
            }
            try offer(cursor, reader)
        }
        nextRevision = end + 1
    }

    /// What the events take in memory.
    private var heldBytes: Int { eventBytes + events.count * 48 }

    /// Leaves a revision that does not fit behind the earlier ones to the next step, which begins with it.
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

    /// Lets go of watches that ended during a pause.
    func removeCanceled() {
        for watcher in watchers where watcher.isCanceled { release(watcher) }
        watchers.removeAll { $0.isCanceled }
    }

    /// Keeps the events for watches that wait for theirs, and lets go of all others.
    func keep(for waiting: [Watcher]) {
        watchers = waiting
        recipients = []
        index = WatchIndex()
    }

    /// After a failure, the watches that need what could not be read; the others can go on without them.
    var blockedWatchers: [Watcher] {
        if isReadingPrevious { return recipients.filter(\.wantsPrevious) }
        let last = max(position.main, current)
        return watchers.filter { $0.nextRevision <= last }
    }

    private var isFull: Bool {
        heldBytes > bytesMax || changesRead >= WatchLimits.catchUpChangesMax
            || revisions >= WatchLimits.catchUpRevisionsMax
            || isFullOfBytes
    }

    /// Whether its watches want too many bytes for it to look any further.
    var isFullOfBytes: Bool { byteCount >= WatchLimits.catchUpBytesMax }

    /// Gives a change to each watch that wants it and has not seen it.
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
            // This revision alone fills the step. Watches that have a part of it stream it; others get another step.
            for watcher in recipients {
                if !watcher.pending.isEmpty {
                    (watcher.nextRevision, watcher.awaitsTransfer) = (revision, true)
                }
                release(watcher)
            }
            let leaving = Set(recipients.map(ObjectIdentifier.init))
            return watchers.removeAll { leaving.contains(ObjectIdentifier($0)) }
        }
        if matchedRevision != revision {
            matchedRevision = revision
            matchedStart = Int32(events.count)
            revisions += 1
        }
        let hasPrevious = Self.hasPrevious(cursor, record)
        var plain: Int32?
        var full: Int32?
        for watcher in recipients {
            // Never the only one that has any: somebody goes on with each step.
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

    /// Leaves a watch to a later step, which reads all of it again.
    private func postpone(_ watcher: Watcher) {
        release(watcher)
        watchers.removeAll { $0 === watcher }
    }

    private func release(_ watcher: Watcher) {
        matchCount -= watcher.pending.count
        watcher.pending = []
        index.remove(watcher)
    }

    // Without a previous value the event is the same for all.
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
    /// Encodes the change under a cursor with its previous value, unless that is compacted.
    static func make(
        _ cursor: ChangeCursor, _ record: KeyRecord, value new: UnsafeRawBufferPointer,
        previousFrom reader: KeyReader
    ) throws(StorageError) -> EncodedEvent {
        let encoded = try reader.withChange(cursor.previous, before: record.revision.main) {
            key, previous, value in
            make(
                key: cursor.key, record: record, value: new,
                previous: previous.isLive ? KeyValueView(key, previous, value) : nil)
        }
        return encoded ?? make(key: cursor.key, record: record, value: new, previous: nil)
    }
}
