// Publisher.swift: makes committed pages visible to readers, and sends their events to the event loops.
// Belongs here: which loops get which events. Never here: what is published when (Replica+Apply.swift), watches
// (WatchHub.swift).
// Source: Architecture.md, "Watches"; Rules.md W8, W10.

internal import Etcd
internal import Raft
internal import Storage

/// Owns the published revision and the event loops' subscriptions.
final class Publisher: ReplicaPart {
    let context: ReplicaContext
    private let integrity: CorruptionMonitor
    private var publication: Publication

    init(_ context: ReplicaContext, integrity: CorruptionMonitor) {
        self.context = context
        self.integrity = integrity
        publication = Publication(loopCount: context.settings.loopCount)
    }

    var revision: Int64 { publication.revision }
    /// Whether any event loop subscribes to events.
    var isWatched: Bool { publication.isWatched }

    func subscribe(_ origin: RequestOrigin, _ wants: Bool) {
        guard case .call(let ticket) = origin else { return }
        let loop = Int(ticket.loop)
        publication.setSubscription(by: loop, wants)
        if wants { output.post(.subscribed(revision: publication.revision), to: loop) }
    }

    func publishPages(through last: EntryID) {
        pages.publish(through: last.index.rawValue, term: last.term.rawValue)
        status.raft.committed = node.commit
        publishStatus()
        for loop in status.waiters.takePublishWaiters(publication.loops) {
            output.post(.published, to: loop)
        }
    }

    /// Shares the published state with other threads through `status`.
    func publishStatus() {
        let format = status.published.format
        status.published.publish(pages.committedState, freePages: pages.statistics().freePages)
        guard status.published.format != format else { return }
        output.report(
            .format(
                status.published.format,
                isAccepted: status.published.format <= status.replica.acceptedFormat))
    }

    /// Adopts the revision of the committed state, without events.
    func adoptCommittedRevision() { publication.advance(to: pages.committedState.header.revision) }

    /// Delivers the events of a batch that this member executed.
    func deliverEvents(of batch: ProposedBatch) {
        publication.advance(to: batch.header.revision)
        if let events = batch.events {
            deliver(events, revision: batch.header.revision)
        } else {
            // The batch kept no events (too many, or no subscriber at the time), so watches read them from the store.
            skip(through: batch.header.revision)
        }
    }

    /// Reads the newly published events from the history table, once for all event loops.
    func deliverFromLog() throws(StorageError) {
        let revision = pages.committedState.header.revision
        guard publication.revision < revision else { return }
        #if SIMULATION
            if ServerBug.followerSkipsEvents.isPlanted {
                publication.advance(to: max(publication.revision, revision - 1))
            }
        #endif
        let first = publication.advance(to: revision)
        guard publication.isWatched else { return }
        do throws(StorageError) {
            // A standby's revision can jump without events. Watches then learn from the store what is compacted.
            guard let events = try events(from: first), events.first?.record.revision.main == first,
                events.last?.record.revision.main == revision
            else { return skip(through: revision) }
            deliver(events, revision: revision)
        } catch {
            // Watches read these events from the history once the corruption is repaired.
            guard let corruption = Corruption(error) else { throw error }
            integrity.noteCorruption(corruption, because: error)
            skip(through: revision)
        }
    }

    private func deliver(_ events: [ChangeEvent], revision: Int64) {
        guard !events.isEmpty, publication.isWatched else { return }
        let shared = EventBatch(events: events, revision: revision)
        let bytesMax = settings.memory.queuedEventBytes(loops: settings.loopCount)
        for loop in publication.loops where publication.isWatched(by: loop) {
            let waiting = output.eventBytesWaiting(on: loop)
            if waiting + shared.byteCount > bytesMax, waiting > 0 {
                #if SIMULATION
                    if ServerBug.skipUntold.isPlanted { continue }
                #endif
                output.post(.skipped(through: shared.revision), to: loop)
            } else {
                output.post(.events(shared), to: loop)
            }
        }
    }

    /// The published events from revision `first` on; nil if watches have to read them from the store.
    private func events(from first: Int64) throws(StorageError) -> [ChangeEvent]? {
        var bytes = 0
        return try store.read { (reader, view) throws(StorageError) -> [ChangeEvent]? in
            guard try !StandbyRecord.voids(watchFrom: first, in: view, on: reader.connection) else {
                return nil
            }
            var events: [ChangeEvent] = []
            let cursor = try ChangeCursor(
                reader: reader, from: PackedRevision(main: first, sub: 0))
            defer { cursor.close() }
            while try cursor.next() {
                let event = ChangeEvent(
                    key: Bytes(Array(cursor.key)), value: Bytes(Array(try cursor.value())),
                    record: cursor.record, previous: cursor.previous)
                bytes += event.byteCount
                guard bytes <= settings.memory.eventBytes else { return nil }
                events.append(event)
            }
            return events
        }
    }

    /// Notifies subscribed event loops that their watches must read the events through `revision` from the store.
    private func skip(through revision: Int64) {
        for loop in publication.loops where publication.isWatched(by: loop) {
            output.post(.skipped(through: revision), to: loop)
        }
    }
}
