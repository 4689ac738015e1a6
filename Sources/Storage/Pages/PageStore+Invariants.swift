// PageStore+Invariants.swift: what holds after each publication; the order of states in release builds too.
// Belongs here: checks. Never here: anything that changes the store.
// Source: Architecture.md, "Invariants", 1. What concerns one value alone is checked there (PageBatches.swift,
// FileClaim.swift, PendingPages.swift).

internal import Synchronization

extension PageStore {
    /// Traps if the store is not as it must be between two calls of its writer; under the gate.
    func checkInvariants(_ shared: borrowing SharedPages) {
        if let violation = orderViolation(shared) { preconditionFailure(violation) }
        #if DEBUG || SIMULATION
            // Of a large store not each time: that is as cheap as a look at few pages.
            let interval = UInt64(batches.pageCountMax / PageLimits.checkedPagesMax + 1)
            guard batches.committed.index % interval == 0 else { return }
            if let violation = pageViolation(shared) { preconditionFailure(violation) }
        #endif
    }

    /// What is wrong with the order of checkpoint, committed state and tip.
    func orderViolation(_ shared: borrowing SharedPages) -> String? {
        let (committed, tip) = (batches.committed.index, batches.tip.index)
        guard shared.file.base.index <= committed else {
            return "the file stands at \(shared.file.base.index), committed \(committed)"
        }
        guard shared.collectedIndex <= committed else {
            return "versions before \(shared.collectedIndex) are gone, committed \(committed)"
        }
        guard committed <= tip else { return "committed \(committed), tip \(tip)" }
        guard recovery == nil || !published.isAvailable else {
            return "readers are admitted before redo has passed \(recoveryIndex ?? 0)"
        }
        return nil
    }

    #if DEBUG || SIMULATION
        /// What a walk over all pages finds wrong.
        func pageViolation(_ shared: borrowing SharedPages) -> String? {
            // Their versions have no place yet.
            guard !pending.hasChanges, batches.pageCountMax > 0 else { return nil }
            var (versions, images, dirty, residual) = (0, 0, 0, 0)
            for page in 1...batches.pageCountMax {
                let slot = table[page]
                var (newer, inFile) = (UInt64.max, 0)
                var next = slot.pointee.newest
                while let frame = next {
                    guard frame.index < newer else {
                        return "page \(page): version \(frame.index) stands after \(newer)"
                    }
                    versions += 1
                    inFile += frame.header.pointee.isInBase ? 1 : 0
                    newer = frame.index
                    next = frame.older
                }
                guard inFile <= 1 else { return "page \(page): \(inFile) images of the file" }
                images += slot.pointee.clean.load(ordering: .relaxed) == nil ? 0 : 1
                dirty += slot.pointee.isDirty ? 1 : 0
                residual += slot.pointee.isResidual ? 1 : 0
                if let violation = committedViolation(page, slot, shared) { return violation }
            }
            for (what, found, counted) in [
                ("versions", versions, shared.buffers.versionCount),
                ("cached pages", images, shared.buffers.cachedCount),
                ("dirty pages", dirty, shared.dirty.count),
                ("residual pages", residual, shared.residual.count),
            ] where found != counted {
                return "\(found) \(what), counted \(counted)"
            }
            return nil
        }

        /// What is wrong with a page of the committed state: what the file lacks has to be listed for the next
        /// checkpoint, and what the file may have in pieces has to be in memory.
        private func committedViolation(
            _ page: UInt32, _ slot: UnsafeMutablePointer<PageSlot>,
            _ shared: borrowing SharedPages
        ) -> String? {
            guard page <= batches.committed.pageCount else { return nil }
            guard let version = slot.pointee.version(at: batches.committed.index) else {
                return recovery == nil && slot.pointee.isSuspect
                    ? "page \(page) may be torn, and is not in memory" : nil
            }
            // Not by `baseIndex`: a checkpoint that failed has moved it on. One that runs has taken the list.
            guard !version.header.pointee.isInBase, !slot.pointee.isDirty, !shared.file.isTaken
            else { return nil }
            return "page \(page): no checkpoint will write version \(version.index)"
        }
    #endif
}
