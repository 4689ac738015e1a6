// LongReads.swift: runs reads in steps, between which the event loop serves its other calls.
// Belongs here: readers, steps, back-pressure.
// Never here: what a step reads (Member/Range, HashOperation), snapshots (LongReads+Snapshot.swift).
// Source: Rules.md R8, M6, M8. A large list (range read) neither starves other calls nor is held in memory: it is
// scanned in steps, and its response is then sent in parts. Each read needs a reader, one of the loop's few SQLite
// connections. The reader's transaction pins one state, which keeps old versions of changed pages in memory.

internal import Calls
internal import Etcd
internal import Member
internal import Storage

/// The long reads of one event loop; confined to it.
package final class LongReads {
    let context: ServiceContext
    let replicaClient: ReplicaClient
    let auth: LoopAuth
    let pacer: ReadPacer
    private(set) var queue: LongReadQueue
    private var counts = CountCache()

    init(
        context: ServiceContext, replicaClient: ReplicaClient, auth: LoopAuth,
        pacer: ReadPacer
    ) {
        self.context = context
        self.replicaClient = replicaClient
        self.auth = auth
        self.pacer = pacer
        queue = LongReadQueue(context.limits)
    }

    /// Drops the queued reads when the event loop has stopped.
    func abandon() { queue = LongReadQueue(context.limits) }

    /// Starts a read of the local state, subject to `ReadPacer`.
    func begin(_ work: LongRead.Work, for call: any ServiceCall) throws(CallFailure) {
        try pacer.run(call) { [self] () throws(CallFailure) in
            let read = LongRead(call: call, work: work)
            call.work = .read(read)
            try begin(read)
        }
    }

    /// Starts a read, or queues it if no reader or memory is free.
    package func begin(_ read: LongRead) throws(CallFailure) {
        guard queue.admits(read) else { return try enqueue(read) }
        let reader: LoopReader?
        do throws(StorageError) {
            reader = try checkOut()
        } catch {
            context.store.report(error)
            admitNext()
            throw CallFailure(error)
        }
        guard let reader else { return try enqueue(read) }
        do throws(CallFailure) {
            try open(read, on: reader)
        } catch {
            finish(read, reader)
            throw error
        }
        advance(read)
    }

    private func enqueue(_ read: LongRead) throws(CallFailure) {
        guard queue.append(read) else { throw context.refusal(.requestRefused, of: read.call) }
    }

    /// Returns nil if all readers are busy.
    private func checkOut() throws(StorageError) -> LoopReader? {
        var reader = try context.store.checkOut()
        // If none is free, take the reader of the slowest response that is being sent in parts, so that a slow client
        // cannot block new reads. That response continues without a reader.
        if reader == nil, let slowest = queue.slowestWithReader {
            releaseReader(slowest)
            reader = try context.store.checkOut()
        }
        if reader != nil { context.status.counts.openReads.add(1) }
        return reader
    }

    private func checkIn(_ reader: LoopReader) {
        context.status.counts.openReads.add(-1)
        context.store.checkIn(reader)
    }

    private func open(_ read: LongRead, on reader: LoopReader) throws(CallFailure) {
        read.lastProgress = context.environment.now
        read.openedNanoseconds = context.environment.nowNanoseconds
        var access: KeyAccess?
        var snapshot: SnapshotOperation?
        switch read.work {
        case .range(let request) where !read.isInternal, .rangeStream(let request):
            try auth.authorize(read.call, reading: reader.view) { (access) throws(EtcdError) in
                try access.check(request)
            }
        case .leases: try auth.authorize(read.call, reading: reader.view) { access = $0 }
        case .hash: try auth.check(.hashKV, read.call, reading: reader.view)
        case .snapshot(let format):
            snapshot = try openSnapshot(format, for: read.call)
            try admit(snapshot: read)
        case .range: break
        }
        do throws(StorageError) {
            switch read.work {
            case .range(let request): try openRange(read, request, on: reader)
            case .rangeStream(let request):
                try openRange(read, request, streams: true, on: reader)
            case .hash(let request): try openHash(read, request, on: reader)
            case .leases:
                let check = try LeaseKeyCheck(reader: reader.keys, access: access)
                read.phase = .leases(check, reader)
            case .snapshot:
                guard let snapshot else { preconditionFailure("a snapshot that was not opened") }
                // A snapshot can take very long, so it has its own connection, and this reader is free for other reads.
                checkIn(reader)
                read.phase = .snapshot(snapshot)
                queue.beginSnapshot(read)
                monitor(snapshot: read)
                admitNext()
            }
        } catch {
            context.store.report(error)
            throw CallFailure(error)
        }
    }

    /// Periodically checks a response that is being sent in parts, so that a slow client cannot block other reads.
    private func monitor(parts read: LongRead) {
        context.environment.after(milliseconds: LongReadQueue.checkMilliseconds) { [self] in
            guard case .parts(_, let reader) = read.phase else { return }
            let isStalled = read.isStalled(now: context.environment.now)
            if isStalled, queue.isWaitingForBytes {
                return replicaClient.end(
                    read.call, context.refusal(.slowClient, of: read.call).status)
            }
            // Unpin at half of a snapshot's limit, before writes are throttled: this read can go on without its reader.
            let limit = context.limits.snapshotOverlayBytesMax / 2
            if let reader, isStalled || reader.isTooOld(overlayBytesMax: limit) {
                releaseReader(read)
                admitNext()
            }
            monitor(parts: read)
        }
    }

    /// Frees the reader of a response that is sent in parts; the remaining rows are then read from the newest state.
    ///
    /// Rows are found by revision, so one is missing only if its key has changed and the old version is compacted.
    private func releaseReader(_ read: LongRead) {
        guard case .parts(let operation, let reader?) = read.phase else { return }
        read.phase = .parts(operation, nil)
        checkIn(reader)
    }

    private func openRange(
        _ read: LongRead, _ request: RangeRequest, streams: Bool = false, on reader: LoopReader
    ) throws(StorageError) {
        let state = reader.view
        if let refusal = Self.refusal(request.revision, state) {
            finish(read, reader)
            return read.call.finish(refusal.status)
        }
        let isNewest = request.revision <= 0 || request.revision == state.revision
        let known = counts.count(
            revision: isNewest ? state.revision : request.revision, bounds: request.bounds)
        let operation = try RangeOperation(
            request: request, reader: reader.keys, revision: isNewest ? nil : request.revision,
            header: context.header(revision: state.revision), splits: true, streams: streams,
            heldBytesMax: context.limits.listBytesMax, partsBudget: queue.partsBudget,
            knownCount: known)
        read.phase = .range(operation, reader)
        context.status.counts.ranges.add(1)
    }

    private func openHash(
        _ read: LongRead, _ request: HashKVRequest, on reader: LoopReader
    ) throws(StorageError) {
        let state = reader.view
        if let refusal = Self.refusal(request.revision, state) {
            finish(read, reader)
            return read.call.finish(refusal.status)
        }
        let operation = try HashOperation.make(request, reader: reader.keys, state: state)
        read.phase = .hash(operation, reader)
    }

    /// The error for a revision that is compacted or in the future; nil if the revision can be read (Rules.md R8).
    static func refusal(_ revision: Int64, _ state: StoreView) -> EtcdError? {
        guard revision > 0 else { return nil }
        if revision > state.revision { return .futureRevision }
        #if SIMULATION
            if ServerBug.compactedServed.isPlanted { return nil }
        #endif
        return revision < state.compacted ? .compacted : nil
    }

    /// Runs one step of a read, and schedules the next if there is more to do.
    ///
    /// - Parameter detached: the result of the step that another thread has just run.
    func advance(_ read: LongRead, after detached: Result<Bool, StorageError>? = nil) {
        guard !read.isWaitingForDisk else { return }
        guard read.call.isOpen else { return end(read) }
        guard !pinsTooMuchMemory(read) else {
            context.note(.oldState, of: read.call)
            end(read)
            return read.call.finish(Self.readTooSlow)
        }
        do throws(StorageError) {
            let hasFinished = try detached?.get() ?? false
            switch read.phase {
            case .waiting, .ended: return
            case .range(let operation, let reader): try step(read, operation, reader)
            case .parts(let operation, let reader): try sendPart(read, operation, reader)
            case .hash(let operation, let reader):
                let step = { () throws(StorageError) -> Bool in
                    try reader.readResumable(
                        { (_) throws(StorageError) in try operation.step() },
                        suspend: { operation.suspend() })
                }
                if !hasFinished, try scan(read, step) != true { break }
                checkIn(reader)
                read.phase = .ended
                replicaClient.complete(read.call, operation.response(context))
                admitNext()
            case .leases(let check, let reader): try step(read, check, reader)
            case .snapshot(let operation):
                if detached != nil, cancelIfTooOld(read, operation) { return }
                return try advance(snapshot: read, operation)
            }
        } catch {
            let cause = underlyingError(error, read)
            context.store.report(cause)
            end(read)
            return read.call.finish(CallFailure(cause).status)
        }
        if case .ended = read.phase { return }
        schedule(read)
    }

    /// Whether a running scan keeps more old page versions in memory than a snapshot may.
    ///
    /// Pages that await a checkpoint do not count, because they would stay in memory even without this scan.
    private func pinsTooMuchMemory(_ read: LongRead) -> Bool {
        switch read.phase {
        case .range(_, let reader), .hash(_, let reader), .leases(_, let reader):
            guard context.environment.now.since(read.lastProgress) >= Self.shortReadMilliseconds
            else { return false }
            let limit = context.limits.snapshotOverlayBytesMax + context.pages.dirtyBytes
            return reader.isTooOld(overlayBytesMax: limit)
        case .waiting, .parts, .snapshot, .ended: return false
        }
    }

    // SQLite reports only that a page could not be read; the reader knows which page.
    private func underlyingError(_ error: StorageError, _ read: LongRead) -> StorageError {
        switch read.phase {
        case .range(_, let reader), .hash(_, let reader), .leases(_, let reader),
            .parts(_, let reader?):
            reader.explain(error)
        case .waiting, .parts, .snapshot, .ended: error
        }
    }

    /// Schedules the read's next step, after the other connections have been served.
    func schedule(_ read: LongRead) {
        guard !read.isScheduled, !read.isWaitingForMemory, !read.isWaitingForDisk else { return }
        switch read.phase {
        case .parts:
            guard read.call.bufferedBytes < Self.partsBufferedMax else { return }
        default: break
        }
        read.isScheduled = true
        context.environment.step { [self] in
            read.isScheduled = false
            advance(read)
        }
    }

    private func step(
        _ read: LongRead, _ operation: RangeOperation, _ reader: LoopReader
    ) throws(StorageError) {
        // Encoding rows ahead would take the headroom that pacing keeps for fast clients.
        operation.hasMemory = !context.memory.isUnderPressure
        let progress = try reader.readResumable(
            { (keys) throws(StorageError) in try attempt(read, operation, on: keys, operation.step)
            },
            suspend: { operation.suspend() })
        switch progress ?? .more {
        case .more:
            charge(read, bytes: operation.chargedBytes)
            // Refuse a large list if memory has run out: lists that each fit may exceed the budget together.
            guard operation.heldBytes > ClientMemory.smallBytesMax,
                !context.memory.admits(response: 0)
            else { return }
            recordMetrics(read, succeeded: false)
            finish(read, reader)
            read.call.finish(context.refusal(.requestRefused, of: read.call).status)
        case .tooLarge:
            context.note(.tooLarge, of: read.call)
            recordMetrics(read, succeeded: false)
            finish(read, reader)
            read.call.finish(EtcdError.responseTooLarge.status)
        case .message(let bytes):
            recordMetrics(read)
            cacheCount(operation, reader.view)
            checkIn(reader)
            read.phase = .ended
            replicaClient.complete(read.call, read.isStream ? Self.streamed(bytes) : bytes)
            admitNext()
        case .parts(let total):
            recordMetrics(read)
            cacheCount(operation, reader.view)
            // Keeping the reader pins this state, so compaction cannot remove the remaining rows.
            read.phase = .parts(operation, reader)
            read.lastProgress = context.environment.now
            queue.beginSending(read, operation)
            monitor(parts: read)
            read.unsentBytes = total
            charge(read, bytes: operation.chargedBytes)
            admitNext()
        }
    }

    private func step(
        _ read: LongRead, _ check: LeaseKeyCheck, _ reader: LoopReader
    ) throws(StorageError) {
        let isDone = try reader.readResumable(
            { (_) throws(StorageError) in try check.step() }, suspend: { check.suspend() })
        guard isDone else { return }
        var list: [UInt8]?
        if check.refusal == nil {
            list = try reader.readResumable({ (_) throws(StorageError) in try leaseList(reader) })
        }
        finish(read, reader)
        respondWithLeases(read.call, list, refusal: check.refusal)
    }

    private func recordMetrics(_ read: LongRead, succeeded: Bool = true) {
        context.status.counts.addRange(
            since: read.openedNanoseconds, now: context.environment.nowNanoseconds,
            succeeded: succeeded)
    }

    private func cacheCount(_ operation: RangeOperation, _ state: StoreView) {
        guard let continuation = operation.continuation else { return }
        let request = operation.request
        counts.insert(
            revision: request.revision <= 0 ? state.revision : request.revision,
            end: request.bounds.end, continuation)
    }

    private func sendPart(
        _ read: LongRead, _ operation: RangeOperation, _ reader: LoopReader?
    ) throws(StorageError) {
        guard read.call.bufferedBytes < Self.partsBufferedMax else { return }
        let bytes = min(read.unsentBytes, Self.partsBufferedMax)
        // A part that was encoded during the scan is already charged, so it need not wait for memory.
        guard operation.hasEncodedPart || admits(part: bytes, of: read) else {
            return waitForMemory(read) { [self] in admits(part: bytes, of: read) }
        }
        let next = { [self] (keys: KeyReader) throws(StorageError) -> [UInt8]?? in
            try attempt(read, operation, on: keys) { () throws(StorageError) -> [UInt8]? in
                read.isStream
                    ? try operation.nextChunk(reader: keys) : try operation.nextPart(reader: keys)
            }
        }
        let attempted =
            if let reader {
                try reader.readResumable(next)
            } else {
                try context.store.read { (reader, _) throws(StorageError) in try next(reader) }
            }
        guard let attempted else { return charge(read, bytes: operation.chargedBytes) }
        guard let part = attempted else {
            end(read)
            return read.call.finish(EtcdError.compacted.status)
        }
        read.lastProgress = context.environment.now
        if !read.isStream, !read.hasSentPart { read.call.beginMessage(length: read.unsentBytes) }
        read.hasSentPart = true
        read.unsentBytes = max(0, read.unsentBytes - part.count)
        charge(read, bytes: operation.chargedBytes)
        if read.isStream { read.call.send(part) } else { read.call.sendPart(part) }
        guard !operation.hasParts else { return }
        end(read)
        read.call.finish(.ok)
    }

    private func charge(_ read: LongRead, bytes: Int) {
        if let charge = read.charge {
            charge.bytes = bytes
        } else {
            read.charge = MemoryCharge(bytes, to: context.memory.shared)
        }
    }

    private func admits(part bytes: Int, of read: LongRead) -> Bool {
        context.memory.admits(
            listPart: bytes, for: read.call.readSpeed, isDrained: read.call.bufferedBytes == 0)
    }

    func waitForMemory(_ read: LongRead, until fits: @escaping () -> Bool) {
        guard !read.isWaitingForMemory else { return }
        read.isWaitingForMemory = true
        context.memoryQueue.wait(read.call, until: fits) { [self] hasMemory in
            read.isWaitingForMemory = false
            guard hasMemory else {
                return replicaClient.end(
                    read.call, context.refusal(.requestRefused, of: read.call).status)
            }
            advance(read)
        }
    }

    /// Wraps a RangeResponse as the only message of a RangeStream.
    private static func streamed(_ response: [UInt8]) -> [UInt8] {
        var writer = ProtoWriter()
        response.withUnsafeBytes { writer.bytes(1, $0, keepsDefault: true) }
        return writer.take()
    }

    /// Releases everything that a finished or canceled read holds.
    func end(_ read: LongRead) {
        if let step = read.detachedStep { return step.isCanceled = true }
        switch read.phase {
        case .waiting:
            queue.remove(read)
            read.phase = .ended
        case .range(_, let reader), .hash(_, let reader), .leases(_, let reader):
            finish(read, reader)
        case .snapshot(let operation):
            operation.close()
            queue.endSnapshot(read)
            read.phase = .ended
            admitNext()
        case .parts:
            releaseReader(read)
            queue.endSending(read)
            read.phase = .ended
            admitNext()
        case .ended: break
        }
    }

    private func finish(_ read: LongRead, _ reader: LoopReader) {
        if case .range(let operation, _) = read.phase { operation.close() }
        if case .hash(let operation, _) = read.phase { operation.close() }
        if case .leases(let check, _) = read.phase { check.close() }
        read.phase = .ended
        checkIn(reader)
        admitNext()
    }

    // Gives a freed reader to the next queued read, in a separate step.
    private func admitNext() {
        guard let next = queue.popAdmitted() else { return }
        context.environment.step { [self] in
            // If the client has left while the read was queued, offer the reader to the next read.
            guard next.call.isOpen else { return admitNext() }
            do throws(CallFailure) {
                try begin(next)
            } catch {
                replicaClient.end(next.call, error.status)
            }
        }
    }

    static let readTooSlow = RPCStatus(
        .resourceExhausted,
        "the read took too long for the database's write rate: read less at a time, or retry later")

    /// A read that has run for less than this time is never canceled for pinning too much memory.
    private static let shortReadMilliseconds: UInt64 = 500

    /// Unsent bytes of a call above which no more parts are produced.
    static let partsBufferedMax = 256 << 10
}
