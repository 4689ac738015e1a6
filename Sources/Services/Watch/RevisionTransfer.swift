// RevisionTransfer.swift: reads the events of one large revision for one watch, a part at a time.
// Belongs here: measuring and encoding them. Never here: flow control and failures (WatchHub+Transfer.swift).
// Source: Rules.md W10, W12. A gRPC message starts with its length, so the revision is read twice: first to measure the
// events, then to send them.

internal import Etcd
internal import Member
internal import Storage

/// The state of streaming one revision to one watch.
final class RevisionTransfer {
    let watcher: Watcher
    let revision: Int64
    /// The size of the events that are measured and not yet encoded for sending.
    private(set) var unsentBytes = 0
    private(set) var isMeasured = false
    /// Whether a part has been sent; nothing else may then be sent on the stream until the last part.
    var hasBegun = false
    var isScheduled = false
    /// The next change to read; nil after the last.
    private var position: PackedRevision?

    init(_ watcher: Watcher) {
        self.watcher = watcher
        revision = watcher.nextRevision
        position = PackedRevision(main: revision)
    }

    /// Whether the second pass, which sends the events, has read them all.
    var hasReadAll: Bool { position == nil }

    /// Continues the first pass, which adds up the size of the events; sets `isMeasured` at the end.
    func measure(_ reader: KeyReader) throws(StorageError) {
        var byteCount = 0
        try read(reader) { event in
            byteCount += event.field.count
            return byteCount < 32 * WatchLimits.partBytes ? .more : .enough
        }
        unsentBytes += byteCount
        guard position == nil else { return }
        isMeasured = true
        position = PackedRevision(main: revision)
    }

    /// The next events: as many as fit into `bytesMax`, or a single larger one.
    ///
    /// An empty result does not mean the end, because a call's work is limited; check `hasReadAll`.
    func nextEvents(_ reader: KeyReader, bytesMax: Int) throws(StorageError) -> [EncodedEvent] {
        var events: [EncodedEvent] = []
        var byteCount = 0
        try read(reader) { event in
            guard events.isEmpty || byteCount + event.field.count <= bytesMax else {
                return .refused
            }
            events.append(event)
            byteCount += event.field.count
            return byteCount < bytesMax ? .more : .enough
        }
        unsentBytes -= byteCount
        return events
    }

    private enum Demand { case more, enough, refused }

    /// Passes the watch's next events to `take`, until `take` wants no more or this call's work limit is reached.
    private func read(_ reader: KeyReader, _ take: (EncodedEvent) -> Demand) throws(StorageError) {
        guard let start = position else { return }
        let bound = reader.stepBudget
        let cursor = try ChangeCursor(reader: reader, from: start)
        defer { cursor.close() }
        var count = 0
        var demand = Demand.more
        while try cursor.next(), cursor.revision.main == revision {
            position = cursor.revision
            let isStepOver =
                count > 0 && (count >= WatchLimits.catchUpChangesMax || reader.isPast(bound))
            guard demand == .more, !isStepOver else { return }
            count += 1
            let record = cursor.record
            #if SIMULATION
                if ServerBug.transferLosesEvent.isPlanted, cursor.revision.sub == 1 { continue }
            #endif
            guard watcher.range.contains(cursor.key), watcher.wants(isDelete: !record.isLive) else {
                continue
            }
            demand = take(try encode(cursor, record, reader))
            if demand == .refused { return }
        }
        position = nil
    }

    private func encode(
        _ cursor: ChangeCursor, _ record: KeyRecord, _ reader: KeyReader
    ) throws(StorageError) -> EncodedEvent {
        let value = try cursor.value()
        guard watcher.wantsPrevious, CatchUpStep.hasPrevious(cursor, record) else {
            return .make(key: cursor.key, record: record, value: value, previous: nil)
        }
        return try .make(cursor, record, value: value, previousFrom: reader)
    }
}
