// WatchHub+Transfer.swift: streams a revision that is too large for memory to a watch, as fast as its client reads.
// Belongs here: flow control, and what interrupts a transfer. Never here: reading (RevisionTransfer.swift).
// Source: Rules.md W6, W10, W12.
//
// Nothing else may be sent on the stream during such a transfer: a message cannot be interrupted, and the Go client
// joins consecutive fragments. The stream's other watches therefore catch up afterward. A transfer pins no state of the
// store, so a compaction can remove the revision before all of it is sent.

internal import Calls
internal import Etcd
internal import Member
internal import Storage

extension WatchHub {
    /// Starts the pending transfers whose streams are not congested.
    func beginTransfers() {
        for watcher in behind
        where watcher.awaitsTransfer && !watcher.isCanceled && watcher.canCatchUp {
            let transfer = RevisionTransfer(watcher)
            watcher.stream.transfer = transfer
            schedule(transfer)
        }
    }

    func schedule(_ transfer: RevisionTransfer, afterMilliseconds delay: UInt64? = nil) {
        guard !transfer.isScheduled else { return }
        transfer.isScheduled = true
        let next = { [self] in
            transfer.isScheduled = false
            advance(transfer)
        }
        if let delay {
            environment.after(milliseconds: delay, next)
        } else {
            environment.step(next)
        }
    }

    private func advance(_ transfer: RevisionTransfer) {
        let watcher = transfer.watcher
        guard watcher.stream.transfer === transfer else { return }
        // Stop if the stream is closed. If only the watch was canceled, first complete a message that has begun.
        guard watcher.stream.call.isOpen, transfer.hasBegun || !watcher.isCanceled else {
            return finish(transfer)
        }
        if transfer.isMeasured {
            // Pause while the client is not reading; `drained` resumes the transfer.
            guard watcher.stream.call.bufferedBytes < LongReads.partsBufferedMax else { return }
            guard admits(min(transfer.unsentBytes, WatchLimits.partBytes), for: watcher) else {
                return schedule(transfer, afterMilliseconds: MemoryQueue.intervalMilliseconds)
            }
        }
        do throws(StorageError) {
            let isKept = try store.read { (reader, state) throws(StorageError) in
                guard state.compacted <= transfer.revision else { return false }
                guard !transfer.isMeasured else { return try sendPart(transfer, reader) }
                try transfer.measure(reader)
                return true
            }
            guard isKept else { return interrupt(transfer) }
        } catch {
            store.report(error)
            watcher.isUnreadable = true
            scheduleRetry()
            return interrupt(transfer)
        }
        if transfer.hasBegun, transfer.unsentBytes == 0 {
            watcher.nextRevision = transfer.revision + 1
            watcher.hasRecentEvents = true
            finish(transfer)
        } else if !watcher.wantsFragments, transfer.unsentBytes > limits.revisionBytesMax {
            finish(transfer)
            cancelTooLarge(watcher)
        } else {
            schedule(transfer)
        }
    }

    /// Sends the next events; returns false if they no longer have the size that was measured.
    ///
    /// That happens when a compaction removes their previous values between measuring and sending.
    private func sendPart(_ transfer: RevisionTransfer, _ reader: KeyReader) throws(StorageError)
        -> Bool
    {
        let watcher = transfer.watcher
        let call = transfer.watcher.stream.call
        var head = WatchResponseHead(header: header(transfer.revision), watchID: watcher.id)
        let length = head.encodedSize + transfer.unsentBytes
        let fragmentBytes = fragmentBytesMax - head.encodedSize - Self.fragmentFlagBytes
        let events = try transfer.nextEvents(
            reader, bytesMax: watcher.wantsFragments ? min(fragmentBytes, partBytes) : partBytes)
        guard transfer.unsentBytes >= 0, !transfer.hasReadAll || transfer.unsentBytes == 0 else {
            return false
        }
        guard !events.isEmpty else { return !transfer.hasReadAll }
        head.fragment = watcher.wantsFragments && transfer.unsentBytes > 0
        var writer = ProtoWriter(capacity: head.encodedSize + events.byteCount)
        if watcher.wantsFragments || !transfer.hasBegun { writer.beginWatchResponse(head) }
        for event in events { writer.appendEvent(event) }
        if watcher.wantsFragments {
            call.send(writer.take())
        } else {
            if !transfer.hasBegun { call.beginMessage(length: length) }
            call.sendPart(writer.take())
        }
        transfer.hasBegun = true
        status.counts.eventsSent.add(events.count)
        return true
    }

    private var partBytes: Int { min(WatchLimits.partBytes, limits.stepBytesMax) }

    /// Aborts a transfer; the watch reads the revision again, and so learns whether it was compacted.
    private func interrupt(_ transfer: RevisionTransfer) {
        guard transfer.hasBegun else { return finish(transfer) }
        // Part of the revision was sent. Fail the whole stream, because only that makes clients discard the part. They
        // then resume all their watches on a new stream.
        let stream = transfer.watcher.stream
        stream.call.finish(Self.transferInterrupted)
        stream.call.work = .none
        close(stream)
    }

    static let transferInterrupted = RPCStatus(
        .internal,
        "a revision was compacted or became unreadable while it was sent: resume the watch")

    private func finish(_ transfer: RevisionTransfer) {
        let stream = transfer.watcher.stream
        stream.transfer = nil
        transfer.watcher.awaitsTransfer = false
        if stream.deferred.count >= WatchLimits.deferredResponsesMax {
            stream.call.resumeReceiving()
        }
        for head in exchange(&stream.deferred, with: []) { send(head, to: stream) }
        scheduleCatchUp()
    }
}
