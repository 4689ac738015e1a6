// ColdRead.swift: has another thread fetch the pages at which a read has stopped.
// Belongs here: what is fetched, and when a read waits after all. Never here: resuming a read (its service).
// Source: Architecture.md, "Cold reads". Invariant: every read ends. After an error, with a full queue, or if its pages
// keep being evicted, its next attempt waits for the disk on the event loop, and reports any failure itself.

internal import Member
internal import Storage

/// The queues of the threads that wait for the disk; a get never waits behind a list.
package enum DiskQueue {
    case page
    case bulk
}

/// The cache misses of one read; confined to its event loop.
final class ColdRead {
    /// Whether the next attempt must wait for the disk.
    private(set) var waits = false
    private(set) var isFetching = false
    private var misses = 0
    /// Where the read last stopped, and how often in a row.
    private var position: UpcomingRows?
    private var repeats = 0
    /// How much longer the read may pause for a preload, which its single reads would only delay.
    private var pauseMillisecondsLeft: Int

    /// These first misses fetch only their own page, which is all that a short read needs.
    private static let singlePagesMax = 4
    /// Enough for the three b-trees that a value is found in, and for its overflow pages, which are read ahead.
    private static let repeatsMax = 24
    /// A list pauses this long in all, which is below the usual timeouts of clients.
    private static let pauseMillisecondsMax = 3000
    private static let pauseMilliseconds = 20

    init(awaitsPreload: Bool = false) {
        pauseMillisecondsLeft = awaitsPreload ? Self.pauseMillisecondsMax : 0
    }

    /// Records an attempt that did not stop.
    func advanced() {
        waits = false
        repeats = 0
        position = nil
    }

    /// Fetches a page and the rows that follow, and calls `resume` in a later turn.
    func fetch(
        _ page: UInt32, ahead: UpcomingRows? = nil, of pages: PageStore,
        on environment: any LoopEnvironment, then resume: @escaping () -> Void
    ) {
        isFetching = true
        if misses > Self.singlePagesMax, pauseMillisecondsLeft > 0,
            (1...pauseMillisecondsLeft).contains(pages.fileCache.millisecondsLeft)
        {
            pauseMillisecondsLeft -= Self.pauseMilliseconds
            return environment.after(milliseconds: UInt64(Self.pauseMilliseconds)) { [self] in
                fetch(page, ahead: ahead, of: pages, on: environment, then: resume)
            }
        }
        misses = misses + 1
        repeats = ahead == position ? repeats + 1 : 1
        position = ahead
        let rows = misses > Self.singlePagesMax ? ahead : nil
        let done = { [self] (isFetched: Bool) in
            isFetching = false
            waits = !isFetched || repeats >= Self.repeatsMax
            resume()
        }
        let work: @Sendable () -> Bool = {
            guard pages.preload(from: page) else { return false }
            do throws(StorageError) {
                try rows?.readAhead(on: pages)
                return true
            } catch {
                return false
            }
        }
        if !environment.readDisk(rows == nil ? .page : .bulk, work, then: done) {
            environment.step { done(false) }
        }
    }
}
