// LogStore+Append.swift: encodes appends into the in-memory queue and returns a ticket for each.
// Belongs here: ordering, admission, encoding. Never here: disk I/O; nothing in this file blocks on the disk.
// Source: Architecture.md, "The write path", 6 to 8: a member counts toward the quorum only after its own sync.

extension LogStore {
    /// Queues entries and then a hard state to be saved together, without blocking.
    ///
    /// The save is atomic across a crash unless it is larger than half a segment. The entries must directly follow the
    /// last queued entry, and the commit index must not exceed the last entry.
    ///
    /// - Throws: `.queueFull` if the queue is full; `.disk(.full)` if there is no space for the entries (nothing has
    ///   changed, so the caller may retry); the latched error after a failure. A hard state without entries is accepted
    ///   even on a full disk, and stays queued.
    public func append(
        _ entries: [LogEntry], hardState: LogHardState? = nil
    ) throws(StorageError) -> LogTicket {
        precondition(!entries.isEmpty || hardState != nil, "nothing to append")
        var bytes = hardState == nil ? 0 : LogRecordHeader.bytes + LogHardState.payloadBytes
        for entry in entries { bytes += LogRecordHeader.bytes + entry.payload.count }
        monitor.lock()
        defer { unlockAndSignal() }
        let reserve = min(LogLimits.controlReserveBytes, options.segmentBytes / 16)
        let charge = try admit(bytes, reserving: entries.isEmpty ? nil : reserve)
        for entry in entries {
            let size = entry.payload.count
            precondition(entry.index == queuedLast + 1, "entry \(entry.index) after \(queuedLast)")
            precondition(entry.term >= queuedLastTerm, "term \(entry.term) after \(queuedLastTerm)")
            precondition(size <= payloadBytesMax, "payload of \(size), at most \(payloadBytesMax)")
            queuedLast = entry.index
            queuedLastTerm = entry.term
            let header = LogRecordHeader(
                type: .entry, kind: entry.kind, index: entry.index, term: entry.term, length: size)
            entry.payload.withUnsafeBytes { pending.append(header, payload: $0) }
        }
        if let hardState {
            precondition(
                hardState.commit <= queuedLast, "commit \(hardState.commit) past \(queuedLast)")
            let header = LogRecordHeader(
                type: .hardState, index: hardState.commit, term: hardState.term,
                length: LogHardState.payloadBytes)
            withUnsafeBytes(of: hardState.vote.littleEndian) { pending.append(header, payload: $0) }
        }
        return enqueue(charge: charge)
    }

    /// Queues the removal of all entries after `index`, so that the caller can append replacements.
    ///
    /// - Parameter term: the term of the entry at `index`, which stays.
    /// - Precondition: `index` is in the log, or is `firstIndex - 1`.
    /// - Throws: the same errors as appending a hard state alone.
    public func truncate(after index: UInt64, term: UInt64) throws(StorageError) -> LogTicket {
        monitor.lock()
        defer { unlockAndSignal() }
        precondition(
            index >= table.base && index < queuedLast,
            "cut after \(index) in \(table.base)...\(queuedLast)")
        let charge = try admit(LogRecordHeader.bytes, reserving: nil)
        let header = LogRecordHeader(type: .truncation, index: index, term: term, length: 0)
        pending.append(header, payload: UnsafeRawBufferPointer(start: nil, count: 0))
        queuedLast = index
        queuedLastTerm = term
        truncationFloor = min(truncationFloor, index)
        queuedTruncations += 1
        return enqueue(charge: charge)
    }

    /// Queues the removal of all entries; the log continues after `index`, the last index of a snapshot.
    ///
    /// - Throws: the same errors as appending a hard state alone.
    public func reset(to index: UInt64, term: UInt64) throws(StorageError) -> LogTicket {
        monitor.lock()
        defer { unlockAndSignal() }
        let charge = try admit(LogRecordHeader.bytes, reserving: nil)
        let header = LogRecordHeader(type: .reset, index: index, term: term, length: 0)
        pending.append(header, payload: UnsafeRawBufferPointer(start: nil, count: 0))
        queuedLast = index
        queuedLastTerm = term
        truncationFloor = 0
        queuedTruncations += 1
        return enqueue(charge: charge)
    }

    /// Queues a checkpoint intent, which replaces the one before it.
    ///
    /// The page store may start writing pages once the ticket is saved. The newest intent survives any `release`.
    ///
    /// - Throws: the same errors as appending entries.
    public func append(checkpointIntent payload: [UInt8]) throws(StorageError) -> LogTicket {
        let size = payload.count
        precondition(size <= payloadBytesMax, "payload of \(size), at most \(payloadBytesMax)")
        monitor.lock()
        defer { unlockAndSignal() }
        let charge = try admit(LogRecordHeader.bytes + size, reserving: 0)
        let header = LogRecordHeader(type: .checkpointIntent, index: 0, term: 0, length: size)
        payload.withUnsafeBytes { pending.append(header, payload: $0) }
        return enqueue(charge: charge)
    }

    /// Checks that `bytes` of records may be queued, and returns the amount to add to `queuedBytes`.
    ///
    /// Appends are refused for lack of space only after a preallocation or a write has found the disk full. The whole
    /// queue must then fit into either the rest of the active segment or a spare. Each append counts as a separate
    /// frame, so any grouping by the writer fits too. The rule is the same after a failed write, so that work the
    /// caller started before learning of the failure is queued with the rest.
    ///
    /// - Parameter reserve: bytes that must remain free afterward on a full disk; nil for essential records, which are
    ///   never refused for lack of space.
    private func admit(_ bytes: Int, reserving reserve: Int?) throws(StorageError) -> Int {
        if let failure { throw failure }
        let charge = Self.frameBytes(bytes)
        guard queuedBytes == 0 || queuedBytes + charge <= options.queueBytesMax else {
            throw .queueFull(what: "the log queue")
        }
        guard let reserve, prepareFull || writeFull else { return charge }
        let need = queuedBytes + charge + reserve
        let fits = need <= currentCapacity || (!spares.isEmpty && need <= freshCapacity)
        guard fits else { throw .disk(.full(path: directory)) }
        return charge
    }

    private func enqueue(charge: Int) -> LogTicket {
        lastTicket = LogTicket(lastTicket.rawValue + 1)
        queuedBytes += charge
        pending.close(ticket: lastTicket, charge: charge)
        isRetryDue = true
        return lastTicket
    }

    /// Unlocks `monitor` before waking the writer, so that the writer does not immediately block on the lock.
    private func unlockAndSignal() {
        monitor.unlock()
        workArrived.signal()
    }
}
