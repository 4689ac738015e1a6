// RevisionWaiters.swift: the calls of one event loop that wait until a standby has applied a revision of its source.
// Belongs here: when such a revision counts as applied. Never here: what the calls do next.

internal import Etcd
internal import Member
internal import Storage

/// Confined to an event loop.
final class RevisionWaiters {
    enum Outcome {
        case applied
        /// The standby was promoted without the revision, so its own revision of that number is another one.
        case superseded
        /// The deadline has passed, or the standby has stopped following.
        case missing
    }

    private typealias Waiter = (
        revision: Int64, epoch: UInt64, deadline: Tick, done: (Outcome) -> Void
    )

    private static let sweepMilliseconds: UInt64 = 250

    private let context: ServiceContext
    private var waiters: [Waiter] = []
    private var isSweeping = false

    init(_ context: ServiceContext) { self.context = context }

    func abandon() { waiters = [] }

    /// - Parameter epoch: the `StandbyRecord.epoch` in which the source has reported the revision.
    func wait(
        for revision: Int64, epoch: UInt64, until deadline: Tick,
        then done: @escaping (Outcome) -> Void
    ) {
        check([(revision, epoch, deadline, done)])
    }

    /// Called when a state has been published.
    func published() {
        if !waiters.isEmpty { check(exchange(&waiters, with: [])) }
    }

    private func check(_ candidates: [Waiter]) {
        context.status.waiters.notifyOnNextPublish(loop: context.loop)
        let (record, revision): (StandbyRecord, Int64)
        do throws(CallFailure) {
            (record, revision) = try context.reading { (reader, view) throws(StorageError) in
                (try StandbyRecord(storedOn: reader.connection), view.revision)
            }
        } catch {
            return candidates.forEach { $0.done(.missing) }
        }
        let now = context.environment.now
        for waiter in candidates {
            var isApplied = revision >= waiter.revision
            #if SIMULATION
                if StandbyBug.revisionNotAwaited.isPlanted { isApplied = true }
            #endif
            if record.epoch == waiter.epoch, isApplied {
                waiter.done(.applied)
            } else if record.epoch == waiter.epoch, now < waiter.deadline {
                waiters.append(waiter)
            } else if record.epoch == waiter.epoch + 1, record.phase == .promoted {
                isApplied = waiter.revision <= record.promotedRevision
                #if SIMULATION
                    if StandbyBug.lostWriteAcknowledged.isPlanted { isApplied = true }
                #endif
                waiter.done(isApplied ? .applied : .superseded)
            } else {
                waiter.done(.missing)
            }
        }
        guard !waiters.isEmpty, !exchange(&isSweeping, with: true) else { return }
        context.environment.after(milliseconds: Self.sweepMilliseconds) { [self] in
            isSweeping = false
            published()
        }
    }
}
