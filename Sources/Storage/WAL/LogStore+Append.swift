// LogStore+Append.swift: queues writes to the log, returning a ticket for each that is later reported as saved.
// Belongs here: ordering, admission, encoding. Never here: disk I/O; nothing in this file blocks on the disk.
// Source: Architecture.md, "The write path", 6 to 8: a member counts toward the quorum only after its own sync.

extension LogStore {
    /// Queues entries and then a hard state to be saved together, without blocking.
    ///
    /// The save is atomic across a crash unless it is larger than half a segment file. The entries must directly follow
    /// the last queued entry, and the commit index must not exceed the last entry.
    ///
    /// - Parameter isDelayed: whether the writer may wait for a later write, or for `expedite`.
    /// - Throws: `.queueFull` if the queue is full. `.disk(.full)` if there is no space for the entries; nothing has
    ///   changed, so the caller may retry. A hard state without entries is accepted even on a full disk, and stays
    ///   queued. Once the log has failed permanently, that failure is thrown.
    public func append(
        _ entries: [LogEntry], hardState: LogHardState? = nil, isDelayed: Bool = false
    ) throws(StorageError) -> LogTicket {
        precondition(!entries.isEmpty || hardState != nil, "nothing to append")
        var bytes = hardState == nil ? 0 : LogRecordHeader.bytes + LogHardState.payloadBytes
        for entry in entries { bytes += LogRecordHeader.bytes + entry.payload.count }
        monitor.lock()
        defer { isDelayed ? monitor.unlock() : unlockAndSignal() }
        let reserve = min(LogLimits.controlReserveBytes, options.segmentBytes / 16)
        let charge = try admit(bytes, reserving: entries.isEmpty ? nil : reserve)
        for entry in entries {
            let size = entry.payload.count
            precondition(size <= payloadBytesMax, "payload of \(size), at most \(payloadBytesMax)")
            submitted.append(entry)
        }
        if let hardState { submitted.append(hardState) }
        return enqueue(charge: charge)
    }

    /// Makes the writer save the delayed appends now.
    public func expedite() {
        monitor.lock()
        unlockAndSignal()
    }

    /// Queues the removal of all entries after `index`, so that the caller can append replacements.
    ///
    /// - Parameter term: the term of the entry at `index`, which stays.
    /// - Precondition: `index` is at least `firstIndex - 1`, and less than `lastIndex`.
    /// - Throws: the same errors as appending a hard state alone.
    public func truncate(after index: UInt64, term: UInt64) throws(StorageError) -> LogTicket {
        monitor.lock()
        defer { unlockAndSignal() }
        precondition(
            index >= table.base && index < submitted.lastIndex,
            "cut after \(index) in \(table.base)...\(submitted.lastIndex)")
        let charge = try admit(LogRecordHeader.bytes, reserving: nil)
        submitted.truncate(after: index, term: term, isReset: false)
        return enqueue(charge: charge)
    }

    /// Queues the removal of all entries; the log continues after `index`, the last index of a snapshot.
    ///
    /// - Throws: the same errors as appending a hard state alone.
    public func reset(to index: UInt64, term: UInt64) throws(StorageError) -> LogTicket {
        monitor.lock()
        defer { unlockAndSignal() }
        let charge = try admit(LogRecordHeader.bytes, reserving: nil)
        submitted.truncate(after: index, term: term, isReset: true)
        return enqueue(charge: charge)
    }

    /// Queues a checkpoint intent, the list of pages that a checkpoint is about to overwrite in the database file.
    ///
    /// The checkpoint may write once the ticket is saved. Only the newest intent counts, and `release` never drops it.
    ///
    /// - Throws: the same errors as appending entries.
    public func append(checkpointIntent payload: [UInt8]) throws(StorageError) -> LogTicket {
        let size = payload.count
        precondition(size <= payloadBytesMax, "payload of \(size), at most \(payloadBytesMax)")
        monitor.lock()
        defer { unlockAndSignal() }
        let charge = try admit(LogRecordHeader.bytes + size, reserving: 0)
        submitted.append(intent: payload)
        return enqueue(charge: charge)
    }

    /// Checks that `bytes` of records may be queued, and returns the amount to add to `submitted.bytes`.
    ///
    /// Space is checked only after a preallocation or a write has found the disk full. The whole queue must then fit
    /// into the rest of the active segment, or into a preallocated spare. Each append is counted with its own frame
    /// header and padding, the worst case, so the queue fits however the writer groups it.
    ///
    /// Unlike `space`, this check counts preallocated space even after a write into that space has failed. The caller
    /// can thus still queue work that it began before it learned of the failure.
    ///
    /// - Parameter reserve: bytes that must remain free afterward on a full disk; nil for essential records, which are
    ///   never refused for lack of space.
    private func admit(_ bytes: Int, reserving reserve: Int?) throws(StorageError) -> Int {
        if let failure { throw failure }
        let charge = Self.frameBytes(bytes)
        guard submitted.bytes == 0 || submitted.bytes + charge <= options.queueBytesMax else {
            throw .queueFull(what: "the log queue")
        }
        guard let reserve, segments.isFull else { return charge }
        let need = submitted.bytes + charge + reserve
        let fits =
            need <= segments.activeCapacity
            || (!segments.spares.isEmpty && need <= newSegmentCapacity)
        guard fits else { throw .disk(.full(path: directory)) }
        return charge
    }

    private func enqueue(charge: Int) -> LogTicket {
        isRetryDue = true
        return submitted.issueTicket(charge: charge)
    }

    /// Unlocks `monitor` before waking the writer, so that the writer does not immediately block on the lock.
    private func unlockAndSignal() {
        dueTicket = submitted.lastTicket
        monitor.unlock()
        workArrived.signal()
    }
}
