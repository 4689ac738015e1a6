// WatchHub+Send.swift: turning events into responses, each event encoded once for all watches.
// Belongs here: encoding, fragments, congestion. Never here: matching events to watches (WatchHub.swift).
// Source: Rules.md W8, W10-W12, W19. A watch that cannot take its events now "falls behind": it reads them from the
// store later (WatchHub+CatchUp.swift).

internal import Calls
internal import Etcd
internal import Member
internal import Storage

extension WatchHub {
    func send(_ head: WatchResponseHead, to stream: WatchStream) {
        guard stream.call.isOpen else { return }
        var isDeferred = stream.transfer?.hasBegun == true
        #if SIMULATION
            if ServerBug.transferInterleaves.isPlanted { isDeferred = false }
        #endif
        if isDeferred {
            stream.deferred.append(head)
            if stream.deferred.count >= WatchLimits.deferredResponsesMax {
                stream.call.pauseReceiving()
            }
            return
        }
        var writer = ProtoWriter(capacity: head.encodedSize)
        writer.beginWatchResponse(head)
        stream.call.send(writer.take())
    }

    /// Sends each watch in `touched` the events of `batch` that its `pending` array lists.
    func send(_ batch: EventBatch, to touched: [Watcher]) {
        var encoder = BatchEncoder(batch: batch, store: store, bytesMax: limits.stepBytesMax)
        // Both arrays are reused to avoid allocations. A watch's `pending` keeps its buffer only if that is small.
        var eventIndexes: [Int32] = []
        var fields: [EncodedEvent] = []
        var isTurnFull = false
        for watcher in touched {
            swap(&eventIndexes, &watcher.pending)
            defer {
                eventIndexes.removeAll(
                    keepingCapacity: eventIndexes.capacity <= WatchLimits.retainedMatchesMax)
                swap(&eventIndexes, &watcher.pending)
            }
            guard let first = eventIndexes.first, !watcher.isCanceled else { continue }
            #if SIMULATION
                if ServerBug.congestedWatchEnds.isPlanted, watcher.stream.isCongested {
                    cancelTooLarge(watcher)
                    continue
                }
            #endif
            isTurnFull = isTurnFull || isTurnLimitReached()
            guard !isTurnFull, !watcher.stream.isCongested else {
                fallBehind(watcher, from: batch.revision(at: first))
                continue
            }
            // One response per revision, as in etcd: some clients read only the first event of a response.
            var start = 0
            while start < eventIndexes.count {
                let revision = batch.revision(at: eventIndexes[start])
                var end = start + 1
                while end < eventIndexes.count, batch.revision(at: eventIndexes[end]) == revision {
                    end += 1
                }
                let isEncoded = encoder.encode(
                    eventIndexes[start..<end], withPrevious: watcher.wantsPrevious, into: &fields)
                guard isEncoded, admits(fields.byteCount, for: watcher) else {
                    fallBehind(watcher, from: revision)
                    break
                }
                send(fields, at: revision, to: watcher)
                start = end
            }
        }
    }

    /// Whether there is memory to send `byteCount` bytes of events to a watch; records a shortage if not.
    func admits(_ byteCount: Int, charged: Int = 0, for watcher: Watcher) -> Bool {
        var isAdmitted = memory.admits(
            response: byteCount, for: watcher.stream.call.readSpeed, charged: charged)
        #if SIMULATION
            if ServerBug.eventsNotAdmitted.isPlanted { isAdmitted = true }
        #endif
        if !isAdmitted, !watcher.isWaitingForMemory {
            memory.shared.record(.responseQueued, client: watcher.stream.call.address)
        }
        watcher.isWaitingForMemory = !isAdmitted
        return isAdmitted
    }

    /// Cancels a watch whose events of one revision do not fit into a message.
    func cancelTooLarge(_ watcher: Watcher) {
        memory.shared.record(.tooLarge, client: watcher.stream.call.address)
        // Put no revision in the header, or the client could assume that it has received this revision's events.
        var head = WatchResponseHead(header: header(0), watchID: watcher.id)
        head.cancelReason = EtcdError.responseTooLarge.rawValue
        end(watcher, head)
    }

    /// Sends events in one response, or in fragments where the watch asked for them (Rules.md W12).
    func send(
        _ events: [EncodedEvent], at revision: Int64, to watcher: Watcher
    ) {
        guard !events.isEmpty, watcher.stream.call.isOpen else { return }
        watcher.hasRecentEvents = true
        status.counts.eventsSent.add(events.count)
        var head = WatchResponseHead(header: header(revision), watchID: watcher.id)
        var first = events.startIndex
        while first < events.endIndex {
            var size = head.encodedSize + WatchHub.fragmentFlagBytes
            var end = first
            while end < events.endIndex {
                let next = events[end].field.count
                let exceedsFragment = watcher.wantsFragments && size + next > fragmentBytesMax
                if exceedsFragment, end > first { break }
                size += next
                end += 1
            }
            head.fragment = end < events.endIndex
            var writer = ProtoWriter(capacity: size)
            writer.beginWatchResponse(head)
            for event in events[first..<end] { writer.appendEvent(event) }
            watcher.stream.call.send(writer.take())
            recordSent(size)
            first = end
        }
    }

    private func recordSent(_ byteCount: Int) {
        let wasBelowMinimum = turnBytes <= limits.turnBytesMin
        turnBytes += max(byteCount, WatchLimits.responseBytesMin)
        unreadBytes += byteCount
        // Schedule a reset of `turnBytes` only when it crosses `turnBytesMin`, so that most turns need no reset.
        guard wasBelowMinimum, turnBytes > limits.turnBytesMin else { return }
        // `step` runs after the loop has polled its connections; a task from `later` could run before that.
        environment.step { [self] in turnBytes = 0 }
    }

    /// Whether this turn's send limit is reached, so that the remaining watches have to fall behind.
    private func isTurnLimitReached() -> Bool {
        guard turnBytes > limits.turnBytesMin else { return false }
        return turnBytes > limits.turnBytesMax || hasTooMuchUnread()
    }

    /// Whether clients have so much unread data that sending has to be throttled.
    func hasTooMuchUnread() -> Bool {
        guard unreadBytes > limits.unreadBytesMax else { return false }
        unreadBytes = streams.reduce(0) { $0 + $1.call.bufferedBytes }
        return unreadBytes > limits.unreadBytesMax
    }

    // The encoded size of the field `fragment`.
    static let fragmentFlagBytes = 2
}

/// Lazily encodes the events of a batch, with and without the previous value.
private struct BatchEncoder {
    let batch: EventBatch
    let store: LoopStore
    private var plain: [EncodedEvent?]
    private var full: [EncodedEvent?]
    /// The work limit for reading this batch's previous values from the store; nil before the first read.
    private var readBudget: ReadBudget?
    /// Set when `readBudget` or `bytesLeft` is used up, or a read fails; no more previous values are read after that.
    private var hasStoppedReading = false
    /// The remaining memory for events with previous values.
    private var bytesLeft: Int

    init(batch: EventBatch, store: LoopStore, bytesMax: Int) {
        bytesLeft = bytesMax
        self.batch = batch
        self.store = store
        plain = Array(repeating: nil, count: batch.events.count)
        full = plain
    }

    /// Replaces the contents of `fields` with the events at `eventIndexes`, which all belong to one revision.
    ///
    /// - Returns: false if a previous value is unavailable, so that the watch has to read the events from the store.
    mutating func encode(
        _ eventIndexes: ArraySlice<Int32>, withPrevious: Bool, into fields: inout [EncodedEvent]
    ) -> Bool {
        fields.removeAll(keepingCapacity: true)
        do throws(StorageError) {
            // Fail early: if reading stopped within this revision, the last event lacks its previous value.
            if hasStoppedReading, let last = eventIndexes.last,
                try event(Int(last), withPrevious: withPrevious) == nil
            {
                return false
            }
            for eventIndex in eventIndexes {
                guard let encoded = try event(Int(eventIndex), withPrevious: withPrevious)
                else { return false }
                fields.append(encoded)
            }
            return true
        } catch {
            // No need to report the error: the watch falls behind, and catch-up reports it if the read fails again.
            hasStoppedReading = true
            return false
        }
    }

    /// The encoded event; nil if it needs a previous value and `hasStoppedReading` is set.
    private mutating func event(
        _ eventIndex: Int, withPrevious: Bool
    ) throws(StorageError) -> EncodedEvent? {
        let event = batch.events[eventIndex]
        // Without a previous value both forms are the same.
        let wantsPrevious = withPrevious && !event.isCreation && event.previous.rawValue != 0
        #if SIMULATION
            if ServerBug.compactionEatsPrevious.isPlanted, wantsPrevious,
                try store.state().compacted >= event.previous.main
            {
                return event.encoded(previous: nil)
            }
        #endif
        if let encoded = wantsPrevious ? full[eventIndex] : plain[eventIndex] { return encoded }
        let encoded: EncodedEvent
        if wantsPrevious {
            guard !hasStoppedReading else { return nil }
            encoded = try encodeWithPrevious(event)
            full[eventIndex] = encoded
            bytesLeft -= encoded.field.count
            if bytesLeft < 0 { hasStoppedReading = true }
        } else {
            encoded = event.encoded(previous: nil)
            plain[eventIndex] = encoded
        }
        return encoded
    }

    private mutating func encodeWithPrevious(
        _ event: ChangeEvent
    ) throws(StorageError) -> EncodedEvent {
        try store.read { (reader, _) throws(StorageError) -> EncodedEvent in
            let end = readBudget ?? reader.stepBudget
            readBudget = end
            let encoded = try reader.withChange(
                event.previous, before: event.record.revision.main
            ) { key, record, value in
                event.encoded(
                    previous: record.isLive
                        ? KeyValueView(key: key, record: record, value: value) : nil)
            }
            hasStoppedReading = reader.isPast(end)
            return encoded ?? event.encoded(previous: nil)
        }
    }
}

extension EventBatch {
    fileprivate func revision(at eventIndex: Int32) -> Int64 {
        events[Int(eventIndex)].record.revision.main
    }
}

extension ChangeEvent {
    fileprivate func encoded(previous: KeyValueView?) -> EncodedEvent {
        key.withUnsafeBytes { key in
            value.withUnsafeBytes { value in
                EncodedEvent.make(key: key, record: record, value: value, previous: previous)
            }
        }
    }
}

extension EncodedEvent {
    /// Encodes a change as an event; a deletion carries only the key and revision (Rules.md W8).
    static func make(
        key: UnsafeRawBufferPointer, record: KeyRecord, value: UnsafeRawBufferPointer,
        previous: KeyValueView?
    ) -> EncodedEvent {
        if record.isLive {
            return EncodedEvent(
                type: .put, kv: KeyValueView(key: key, record: record, value: value),
                previous: previous)
        }
        let tombstone = KeyValueView(
            key: key, createRevision: 0, modRevision: record.revision.main, version: 0,
            value: UnsafeRawBufferPointer(start: nil, count: 0), lease: 0)
        return EncodedEvent(type: .delete, kv: tombstone, previous: previous)
    }
}

extension [EncodedEvent] {
    var byteCount: Int { reduce(0) { $0 + $1.field.count } }
}
