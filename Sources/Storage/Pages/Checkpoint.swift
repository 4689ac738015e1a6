// Checkpoint.swift: writes committed pages to the database file, in steps that any single thread can drive.
// Belongs here: the order of writes and syncs. Never here: the thread, the log (the caller appends the intent).
// Source: Docs.docc/Pages.md, "Checkpoint" with its crash cases.
//   awaitingIntent --intentIsDurable()--> pages --step()--> side --step()--> meta --step()--> done
// The intent is a log record that lists the pages to be written, so that recovery knows which ones a crash may have
// torn. The phases write the pages to `db`, their checksums to `db.pages` (side), and the new state to `db.meta`.
// Invariants: nothing is written before the intent is durable; `db.meta` is written only after the pages and their
// checksums are durable; the file is truncated last. Readers and the writer run concurrently.

internal import Glibc

/// A checkpoint of the state that was committed when it began; confined to the thread that drives it.
public final class Checkpoint {
    private enum Phase: Equatable {
        case awaitingIntent
        case pages(next: Int)
        case side(next: Int)
        case meta
        case done
    }

    private let store: PageStore
    private let from: StoreState
    private let pages: [UInt32]
    /// Dirty pages beyond the end of the database at `target`; they are not written, but their versions are released.
    private let cut: [UInt32]
    /// A buffer for consecutive pages, which are written with one call.
    private let run = UnsafeMutableRawPointer.allocate(
        byteCount: PageLimits.runPagesMax * PageLimits.pageBytes, alignment: 64)
    private let pagesPerSync: Int
    private var phase = Phase.awaitingIntent
    private var unsyncedPages = 0
    private var hasFailed = false
    /// The state that the database file holds once the checkpoint completes.
    public let target: StoreState
    /// The record of pages to be written, which must be durable in the log before `intentIsDurable` is called.
    public let intent: [UInt8]

    init(
        store: PageStore, from: StoreState, target: StoreState, pages: [UInt32], cut: [UInt32],
        intent: [UInt8]
    ) {
        self.store = store
        self.from = from
        self.target = target
        self.pages = pages
        self.cut = cut
        self.intent = intent
        let evenly = (pages.count + PageLimits.pageSyncsMax - 1) / PageLimits.pageSyncsMax
        pagesPerSync = max(PageLimits.pagesPerSyncMin, evenly)
    }

    deinit {
        if phase != .done {
            // A checkpoint abandoned midway leaves the file in an unknown state, so later checkpoints must fail.
            if phase != .awaitingIntent && !hasFailed {
                store.failCheckpoint(
                    .disk(
                        .failed(
                            path: store.files.path, operation: "checkpoint", code: ECANCELED)))
            }
            store.endCheckpoint(unfinished: pages, cut: cut)
        }
        run.deallocate()
    }

    /// The number of pages that the checkpoint writes.
    public var pageCount: Int { pages.count }
    /// Whether the checkpoint is complete, so that the log up to `target.index` can be released.
    public var isDone: Bool { phase == .done }

    /// Allows writing to begin; call once the intent, and with it every entry up to `target.index`, is durable.
    public func intentIsDurable() {
        precondition(phase == .awaitingIntent, "the intent was announced twice")
        phase = .pages(next: 0)
    }

    /// Whether the file system has enough free space for the files to grow to the target state.
    public func hasSpace() throws(StorageError) -> Bool {
        try store.files.hasSpace(for: target)
    }

    /// Does the next step, which writes at most `pages` pages or checksums and may sync; returns true when complete.
    ///
    /// - Throws: `disk(.full)` if pages or checksums did not fit, or `corruptPage` or `unreadablePage` for the file's
    ///   old copy of a page that a reader still needs. In these cases, drop this checkpoint and begin another later.
    ///   Any other failure, including a full disk for db.meta, is permanent: the store refuses further checkpoints, and
    ///   the next startup repairs the file by replaying the log. Do not call `step` again after any error.
    public func step(pages limit: Int) throws(StorageError) -> Bool {
        precondition(limit > 0, "a step of \(limit) pages")
        precondition(!hasFailed, "a step after a failure")
        do {
            switch phase {
            case .awaitingIntent: preconditionFailure("a step before the intent was durable")
            case .pages(let next): try writePages(from: next, limit: limit)
            case .side(let next): try writeChecksums(from: next, limit: limit)
            case .meta: try finish()
            case .done: break
            }
        } catch {
            hasFailed = true
            switch error {
            // A full disk loses no data: a later checkpoint writes these pages again.
            case .disk(.full) where phase != .meta: throw error
            // A corrupt old copy is not fatal either: once no reader needs it, a later checkpoint overwrites it.
            case .corruptPage, .unreadablePage: throw error
            default: throw store.failCheckpoint(error)
            }
        }
        return phase == .done
    }

    private func writePages(from next: Int, limit: Int) throws(StorageError) {
        if next == 0 { try store.keepTruncatedPages(target: target, from: from) }
        let end = min(pages.count, next + limit)
        var position = next
        while position < end {
            position = try writeRun(from: position, end: end)
        }
        phase = .pages(next: position)
        unsyncedPages += position - next
        let isLast = position == pages.count
        guard isLast || unsyncedPages >= pagesPerSync else { return }
        do {
            try store.files.sync()
        } catch {
            throw store.failCheckpoint(.disk(error))
        }
        unsyncedPages = 0
        if isLast { phase = .side(next: 0) }
    }

    /// Writes consecutive pages with one call; returns the position in `pages` after them.
    private func writeRun(from position: Int, end: Int) throws(StorageError) -> Int {
        let count = try copyRun(from: position, end: end)
        let bytes = UnsafeRawBufferPointer(start: run, count: count * PageLimits.pageBytes)
        try onDisk { () throws(DiskError) in try store.files.write(bytes, from: pages[position]) }
        return position + count
    }

    /// Copies consecutive pages to `run`, and returns their number; no buffer is held while the write waits.
    private func copyRun(from position: Int, end: Int) throws(StorageError) -> Int {
        var count = 0
        let first = pages[position]
        store.readers.enter(store.readers.checkpoint)
        defer { store.readers.leave(store.readers.checkpoint) }
        while position + count < end, count < PageLimits.runPagesMax,
            pages[position + count] == first + UInt32(count)
        {
            let page = pages[position + count]
            let frame = try store.replaceImage(page, target: target.index)
            (run + count * PageLimits.pageBytes).copyMemory(
                from: frame.bytes, byteCount: PageLimits.pageBytes)
            count += 1
        }
        return count
    }

    private func writeChecksums(from next: Int, limit: Int) throws(StorageError) {
        let end = min(pages.count, next + limit)
        var position = next
        while position < end {
            let first = pages[position]
            var entries: [(index: UInt64, hash: UInt64)] = []
            while position < end, pages[position] == first + UInt32(entries.count) {
                let slot = store.table[pages[position]]
                entries.append((slot.pointee.base.index, slot.pointee.base.hash))
                position += 1
            }
            try store.files.side.write(entries, from: first)
        }
        phase = .side(next: position)
        guard position == pages.count else { return }
        do {
            try store.files.side.sync()
        } catch {
            throw store.failCheckpoint(error)
        }
        phase = .meta
    }

    private func finish() throws(StorageError) {
        let files = store.files
        try files.meta.store(target)
        // Use the file's real size: an interrupted checkpoint may have appended pages, which recovery leaves there.
        let bytes = UInt64(target.pageCount) << PageLimits.pageShift
        try onDisk { () throws(DiskError) in
            if try files.size() > bytes { try files.truncate(to: target.pageCount) }
        }
        if target.pageCount < from.pageCount {
            try files.side.truncate(pageCount: target.pageCount)
        }
        store.release(pages, cut: cut, target: target, from: from)
        phase = .done
        store.endCheckpoint(unfinished: [], cut: [])
    }
}
