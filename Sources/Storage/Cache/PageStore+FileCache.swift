// PageStore+FileCache.swift: brings parts of the database file into the operating system's page cache.
// Belongs here: those reads, and what is known about that cache. Never here: threads, pacing, choosing the pages.
// Invariant: nothing that is read here is used, so it needs no pin and no checksum, and a failure is not recorded.

internal import Synchronization

/// What the store knows about the operating system's cache of its file; any thread.
package final class FileCache: Sendable {
    package enum State: Int, Sendable {
        /// The file is presumed to be cached.
        case whole
        /// The file is being read in order.
        case preloading
        /// The file did not fit, or could not be read.
        case partial
    }

    private let atomicState = Atomic<Int>(State.whole.rawValue)
    private let atomicMillisecondsLeft = Atomic<Int>(0)
    private let atomicMisses = Atomic<Int>(0)
    private let atomicWriterMisses = Atomic<Int>(0)

    package var state: State {
        get { State(rawValue: atomicState.load(ordering: .relaxed)) ?? .partial }
        set { atomicState.store(newValue.rawValue, ordering: .relaxed) }
    }

    /// The time that a running preload still needs at its speed so far; otherwise 0.
    package var millisecondsLeft: Int {
        get { atomicMillisecondsLeft.load(ordering: .relaxed) }
        set { atomicMillisecondsLeft.store(newValue, ordering: .relaxed) }
    }

    /// How often a page was found uncached.
    package var misses: Int { atomicMisses.load(ordering: .relaxed) }
    /// How many of them delayed the writer's thread.
    package var writerMisses: Int { atomicWriterMisses.load(ordering: .relaxed) }

    func countMiss(ofWriter: Bool) {
        atomicMisses.wrappingAdd(1, ordering: .relaxed)
        if ofWriter { atomicWriterMisses.wrappingAdd(1, ordering: .relaxed) }
    }
}

extension PageStore {
    /// Has the disk read consecutive pages, and waits for the last one; returns false if that failed; any thread.
    package func preload(from page: UInt32, count: Int = 1) -> Bool {
        if count > 1 { files.prefetch(from: page, count: count) }
        return withUnsafeTemporaryAllocation(byteCount: 1, alignment: 1) { buffer in
            do throws(DiskError) {
                try files.read(from: page + UInt32(count - 1), into: buffer)
                return true
            } catch {
                return false
            }
        }
    }
}
