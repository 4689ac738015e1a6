// MemoryPolicy.swift: when memory goes back to the system.
// Belongs here: the allocator's settings, and the periodic release. Never here: the shares (MemoryBudget.swift).
// Source: mallopt(3). Left alone, the allocator takes the first large message it frees as a sign that such
// messages belong on its heaps; under a storm of values of 1 MiB those grew to four times of what was in use.

internal import CMalloc
internal import Member
internal import Settings
internal import Storage

/// Releases idle memory; confined to the checkpointer's thread.
final class MemoryPolicy {
    /// Blocks from this size on are mapped, and given back when they are freed; they cost a few dozen
    /// microseconds more, a hundredth of what is done with so many bytes.
    private static let mappedBytesMin: Int32 = 1 << 20
    /// Memory is released after it was idle for this many seconds.
    private static let looksPerRelease = 10

    private let pages: PageStore
    private var looks = 0

    /// Called once, before the first thread is made.
    static func set() {
        mallopt(M_MMAP_THRESHOLD, mappedBytesMin)
        mallopt(M_TRIM_THRESHOLD, Int32(MemoryBudget().allocatorBytes))
    }

    init(_ budget: MemoryBudget, pages: PageStore) {
        self.pages = pages
        mallopt(M_TRIM_THRESHOLD, Int32(budget.allocatorBytes))
    }

    /// Called every second.
    func look() {
        looks += 1
        guard looks % Self.looksPerRelease == 0 else { return }
        pages.releaseIdleMemory()
        malloc_trim(0)
    }
}

extension Configuration {
    /// The budget under the lower of `--martlet-memory-limit` and the control group's limit.
    var memoryBudget: MemoryBudget {
        let given = memoryLimitBytes > 0 ? Int(clamping: memoryLimitBytes) : nil
        return MemoryBudget(
            limitBytes: [given, MemoryLimit.ofControlGroup].compactMap { $0 }.min())
    }
}
