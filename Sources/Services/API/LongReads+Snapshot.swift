// LongReads+Snapshot.swift: streams a snapshot at its client's pace, for as long as memory allows.
// Belongs here: steps, back-pressure, cancellation. Never here: contents (SnapshotOperation.swift), the queue
// (LongRead.swift).

internal import Calls
internal import Etcd
internal import Member
internal import Storage
internal import V2Store

extension LongReads {
    /// Opens a snapshot, and then checks the caller's permission on a state that is at least as new as the snapshot.
    func openSnapshot(
        _ format: SnapshotFormat, for call: any ServiceCall
    ) throws(CallFailure) -> SnapshotOperation {
        let operation: SnapshotOperation
        do throws(StorageError) {
            operation = try SnapshotOperation(pages: context.pages, format: format)
        } catch {
            context.store.report(error)
            throw CallFailure(error)
        }
        // While v3 auth is off, API v2's auth may still guard the snapshot. Tokens are then ignored, so only a
        // certificate can identify the v2 user.
        let name = auth.settings.trustsCertificates ? call.credentials.commonName : nil
        let (view, isV2Open) = try context.reading { (keys, view) throws(StorageError) in
            // A snapshot in etcd's format contains no v2 keys or users, so it needs no v2 check.
            guard format == .sqlite else { return (view, true) }
            let refusal = try respondingV2 { () throws(V2Failure) in
                let login = name.map { V2Login(name: $0.utf8Bytes, hash: []) }
                try V2Reader(keys.tree).check(.root, login)
                return .empty
            }
            return (view, refusal == .empty)
        }
        try view.checkComplete()
        guard try !auth.isEnabled(reading: view) else {
            try auth.check(.snapshot, try auth.caller(call.credentials))
            return operation
        }
        guard isV2Open else { throw CallFailure(Self.snapshotNeedsV2Root) }
        return operation
    }

    /// Reserves memory for a snapshot or refuses it; it is not queued, because the running downloads may take hours.
    func admit(snapshot read: LongRead) throws(CallFailure) {
        let bytes = context.limits.snapshotBytes
        func fits() -> Bool {
            queue.snapshots.isEmpty
                || queue.snapshots.count < LongReadQueue.snapshotsMax
                    && context.memory.admits(longLived: bytes, isLightlyLoaded: false)
        }
        while !fits(),
            let stalled = queue.snapshots.first(where: {
                $0.isStalled(now: context.environment.now)
            })
        {
            end(stalled)
            replicaClient.end(stalled.call, context.refusal(.slowClient, of: stalled.call).status)
        }
        guard fits() else {
            context.note(.snapshotRefused, of: read.call)
            throw CallFailure(Self.tooManySnapshots)
        }
        read.charge = MemoryCharge(bytes, to: context.memory.shared, isLongLived: true)
    }

    static let tooManySnapshots = RPCStatus(
        .resourceExhausted,
        "too many snapshots are being downloaded from this member: retry later, or use another member"
    )

    private static let snapshotNeedsV2Root = RPCStatus(
        .permissionDenied,
        "v2 auth is enabled, and a snapshot in SQLite format contains v2 keys and password hashes: use the client "
            + "certificate of a v2 user with the role root, or a scheduled backup (--martlet-backup-dir)"
    )

    /// Reads the next piece of the snapshot, sends until the client's buffer is full, and schedules the next step.
    func advance(
        snapshot read: LongRead, _ operation: SnapshotOperation
    ) throws(StorageError) {
        // If the client's buffer is full, stop; `RequestRouter.drained` resumes the snapshot once it has emptied.
        guard read.call.bufferedBytes < Self.partsBufferedMax else { return }
        guard context.memory.admits(response: 0) else {
            return waitForMemory(read) { [self] in context.memory.admits(response: 0) }
        }
        read.lastProgress = context.environment.now
        var message = operation.next()
        if message == nil {
            let hasRun = try scan(read) { () throws(StorageError) in
                try operation.step()
                return true
            }
            guard hasRun != nil else { return }
            message = operation.next()
        }
        while let part = message {
            read.call.send(part)
            message = read.call.bufferedBytes < Self.partsBufferedMax ? operation.next() : nil
        }
        guard operation.isDone else { return schedule(read) }
        end(read)
        read.call.finish(.ok)
    }

    /// Periodically checks a snapshot, and cancels it if it keeps too many old page versions in memory.
    ///
    /// Those versions accumulate for as long as the download lasts, which a slow client can prolong without limit.
    func monitor(snapshot read: LongRead) {
        context.environment.after(milliseconds: LongReadQueue.checkMilliseconds) { [self] in
            guard case .snapshot(let operation) = read.phase else { return }
            // A step on another thread is checked when it ends.
            if read.isWaitingForDisk || !cancelIfTooOld(read, operation) { monitor(snapshot: read) }
        }
    }

    /// Returns whether it has canceled the snapshot.
    func cancelIfTooOld(_ read: LongRead, _ operation: SnapshotOperation) -> Bool {
        let isStalled = read.isStalled(now: context.environment.now)
        let limit = context.limits.snapshotOverlayBytesMax
        // Writes may be throttled near the limit, so a client that has stopped reading is canceled much earlier.
        guard operation.isTooOld(overlayBytesMax: isStalled ? limit / 4 : limit) else {
            return false
        }
        context.note(.oldState, of: read.call)
        replicaClient.end(read.call, Self.snapshotTooSlow)
        return true
    }

    static let snapshotTooSlow = RPCStatus(
        .resourceExhausted,
        "the snapshot was read too slowly for the database's write rate: retry with a faster client or link"
    )
}
