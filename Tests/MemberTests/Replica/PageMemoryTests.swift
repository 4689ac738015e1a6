// PageMemoryTests.swift: when versions of pages take so much memory that something has to wait.
// Belongs here: the rules alone. Never here: stores that run full (ClusterDiskTests.swift, ReplicaBatchTests.swift).

import Testing

@testable import Member

/// A store as far as its memory goes.
private final class FakeUsage: PageUsage {
    var overlayBytes = 0
    var retiredBytes = 0
    var dirtyBytes = 0
    var hasOldReader = false
    /// What the next check releases.
    var collectable = 0

    func collect() {
        overlayBytes -= collectable
        retiredBytes -= min(collectable, retiredBytes)
        collectable = 0
    }
}

@Suite struct PageMemoryTests {
    private let usage = FakeUsage()
    private var memory: PageMemory { PageMemory(of: usage, bytesMax: 100) }

    @Test("memory: writes wait while page versions fill their share")
    func entries() {
        usage.overlayBytes = 99
        #expect(!memory.isFull)
        usage.overlayBytes = 100
        #expect(memory.isFull)
        // The reader was gone already
        usage.collectable = 1
        #expect(!memory.isFull)
    }

    @Test("memory: no batch starts while a reader pins too many pages")
    func heldUp() {
        usage.overlayBytes = 100
        usage.retiredBytes = 49
        #expect(!memory.isBlockedByReader)
        usage.retiredBytes = 50
        #expect(memory.isBlockedByReader)
        usage.collectable = 1
        #expect(!memory.isBlockedByReader)
    }

    @Test("memory: batches are delayed as checkpoints lag, but not because of a reader")
    func pace() {
        let pause = ReplicaLimits.overlayPauseMilliseconds
        usage.overlayBytes = ReplicaLimits.overlayBytesMax
        #expect(!memory.delaysBatch(after: 0))
        usage.overlayBytes += 1
        #expect(memory.delaysBatch(after: pause - 1) && !memory.delaysBatch(after: pause))
        usage.overlayBytes += 1 << ReplicaLimits.overlayShift
        #expect(memory.delaysBatch(after: 2 * pause - 1) && !memory.delaysBatch(after: 2 * pause))
        usage.hasOldReader = true
        #expect(!memory.delaysBatch(after: 0))
        usage.dirtyBytes = ReplicaLimits.overlayBytesMax + 1
        #expect(memory.delaysBatch(after: pause - 1) && !memory.delaysBatch(after: pause))
    }
}
