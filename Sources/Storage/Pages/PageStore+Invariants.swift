// PageStore+Invariants.swift: checks that run after each `publish`; release builds check only the order of indexes.
// Belongs here: checks. Never here: anything that changes the store.
// Source: Architecture.md, "Invariants", 1. PageBatches, FileClaim and PendingPages check their own local invariants.

internal import Synchronization

extension PageStore {
    /// Traps if an invariant is violated; call under the store's lock, between writer operations.
    func checkInvariants(_ shared: borrowing SharedPages) {
        if let violation = orderViolation(shared) { preconditionFailure(violation) }
        #if DEBUG || SIMULATION
            // Scan a large store less often, so that on average `checkedPagesMax` pages are checked per call.
            let interval = UInt64(batches.pageCountMax / PageLimits.checkedPagesMax + 1)
            guard batches.committed.index % interval == 0 else { return }
            if let violation = pageViolation(shared) { preconditionFailure(violation) }
        #endif
    }

    /// Describes a violation of the order checkpoint <= committed <= tip, or returns nil.
    func orderViolation(_ shared: borrowing SharedPages) -> String? {
        let committed = batches.committed.index
        let tip = batches.tip.index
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
        /// Scans all pages and describes the first violated invariant, or returns nil.
        func pageViolation(_ shared: borrowing SharedPages) -> String? {
            // Skip the check while the writer has pending pages: without a log index, their order cannot be checked.
            guard !pending.hasChanges, batches.pageCountMax > 0 else { return nil }
            var versions = 0
            var images = 0
            var dirty = 0
            var residual = 0
            for page in 1...batches.pageCountMax {
                let slot = table[page]
                var newer = UInt64.max
                var inFile = 0
                var next = slot.pointee.newest
                while let frame = next {
                    guard frame.index < newer else {
                        return "page \(page): version \(frame.index) stands after \(newer)"
                    }
                    versions += 1
                    inFile += frame.header.pointee.isInFile ? 1 : 0
                    newer = frame.index
                    next = frame.older
                }
                guard inFile <= 1 else { return "page \(page): \(inFile) images of the file" }
                images += slot.pointee.cachedImage.load(ordering: .relaxed) == nil ? 0 : 1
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

        /// Checks that a page's committed version cannot be lost; returns the violation, or nil.
        ///
        /// If the file lacks that version, the page must be dirty. If the file's copy may be torn, the version must be
        /// in memory.
        private func committedViolation(
            _ page: UInt32, _ slot: UnsafeMutablePointer<PageSlot>,
            _ shared: borrowing SharedPages
        ) -> String? {
            guard page <= batches.committed.pageCount else { return nil }
            guard let version = slot.pointee.version(at: batches.committed.index) else {
                return recovery == nil && slot.pointee.base.isSuspect
                    ? "page \(page) may be torn, and is not in memory" : nil
            }
            // Test `isInFile` and not `base.index`, because a failed checkpoint advances `base.index` too. Accept any
            // page while the file is claimed, because a running checkpoint clears `isDirty` before it writes the page.
            guard !version.header.pointee.isInFile, !slot.pointee.isDirty, !shared.file.isClaimed
            else { return nil }
            return "page \(page): no checkpoint will write version \(version.index)"
        }
    #endif
}
