// MemoryMonitor.swift: measures the process's memory, returns idle memory to the system, and corrects the accounting.
// Belongs here: the allocator's settings, and the thread that checks. Never here: the shares (MemoryBudget.swift).
// Source: mallopt(3), proc_pid_statm(5). The accounting misses fragmentation, so the resident size is checked too.

internal import CMalloc
internal import CProcess
internal import Calls
internal import Etcd
internal import Glibc
internal import Host
internal import Logging
internal import Machine
internal import Member
internal import Storage

/// Watches one node's memory on a thread of its own.
final class MemoryMonitor: @unchecked Sendable {
    // @unchecked Sendable: the vars belong to the thread.
    private let budget: MemoryBudget
    private let clients: ClientMemory
    private let pages: PageStore
    private let status: SharedStatus
    private let worker = Worker("memory monitor")
    /// The memory of leases, and what the page table uses beyond its share; both are charged to the clients' share.
    private let overflow: MemoryCharge
    private let tooSmall: RateLimitedWarning
    private var lastRelease = MonotonicClock.now

    /// Idle memory is released at least this often.
    private static let idleMilliseconds: UInt64 = 10_000
    /// The parts of the limit above which free memory is returned to the system, clients get no large messages, and
    /// clients lose those that they hold.
    ///
    /// The rest is for the next batch, which can take a fifth within milliseconds.
    private static let percents = (release: 60, admission: 80, critical: 85)

    /// Configures malloc; the first call must happen before any thread starts.
    ///
    /// By default, glibc raises its mmap threshold after it frees a large block. A burst of 1 MiB values then grows the
    /// heaps to four times the memory in use. A mapped block costs only a few dozen microseconds more.
    static func configureAllocator(for budget: MemoryBudget = MemoryBudget()) {
        mallopt(M_MMAP_THRESHOLD, budget.isTight ? 256 << 10 : 1 << 20)
        mallopt(M_TRIM_THRESHOLD, Int32(budget.allocatorBytes))
        // With huge pages, which glibc 2.43 requests on arm64, each thread's heap keeps 2 MiB or more resident.
        process_disable_huge_pages()
    }

    init(_ memory: NodeMemory, pages: PageStore, status: SharedStatus, logger: Logger) {
        budget = memory.budget
        clients = memory.clients
        self.pages = pages
        self.status = status
        overflow = MemoryCharge(0, to: memory.clients, isLongLived: true)
        tooSmall = RateLimitedWarning(logger, seconds: 3600)
    }

    func start() { worker.startRepeating { [self] in check() } }

    func stop() { worker.stop() }

    /// Returns the milliseconds until the next check, which comes sooner the less memory is left.
    private func check() -> UInt64 {
        chargeDatabase()
        let limit = budget.limitBytes
        let now = MonotonicClock.now
        var resident = Self.residentBytes()
        let sinceRelease = now.since(lastRelease)
        let releaseBytes = limit / 100 * Self.percents.release
        if sinceRelease >= Self.idleMilliseconds || resident > releaseBytes && sinceRelease >= 100 {
            lastRelease = now
            pages.releaseIdleMemory()
            malloc_trim(0)
            resident = Self.residentBytes()
        }
        clients.update(
            freeBytes: limit / 100 * Self.percents.admission - resident,
            isCritical: resident > limit / 100 * Self.percents.critical)
        // Allocation runs at up to about 1 MiB per ms, so sleep 1 ms per MiB of headroom, or 1 s if the member is idle.
        let isIdle = resident < limit / 2 && clients.usedBytes < clients.capacity / 4
        return isIdle ? 1000 : UInt64(min(max((releaseBytes - resident) >> 20, 20), 1000))
    }

    private func chargeDatabase() {
        let databaseBytes = Int(status.published.totalBytes)
        pages.resizeCache(to: budget.cacheBytes(databaseBytes: databaseBytes))
        overflow.bytes = budget.overflowBytes(
            databaseBytes: databaseBytes, leases: status.replica.leases)
        let needed = MemoryBudget.limitBytes(forDatabaseBytes: databaseBytes)
        guard needed > budget.limitBytes else { return }
        tooSmall.log(
            "the memory limit is too small for this database: raise it, or the member may be killed",
            [
                "limit": "\(budget.limitBytes)", "needed": "\(needed)",
                "database": "\(databaseBytes)",
            ],
            at: MonotonicClock.now)
    }

    /// Resident anonymous memory; 0 if /proc is unavailable.
    private static func residentBytes() -> Int {
        let fields = KernelFile.text(of: "/proc/self/statm").utf8.split(
            separator: UInt8(ascii: " "), maxSplits: 3)
        let pages = fields.prefix(3).map { Int(String(decoding: $0, as: UTF8.self)) ?? 0 }
        return pages.count > 2 ? (pages[1] - pages[2]) * Int(getpagesize()) : 0
    }
}
