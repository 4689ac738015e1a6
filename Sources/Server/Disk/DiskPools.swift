// DiskPools.swift: the threads that wait for the disk in place of the client loops.
// Belongs here: their number and their queues. Never here: what they read (ColdRead.swift).

internal import Services

/// One pool for each `DiskQueue`.
struct DiskPools: Sendable {
    private let page: ComputePool
    private let bulk: ComputePool

    /// A few seconds of reads on a cloud volume; beyond that a loop reads for itself, which holds its clients back.
    private static let waitingMax = 4096

    init(loops: Int) {
        page = ComputePool("page read", threads: max(2, loops), waitingMax: Self.waitingMax)
        bulk = ComputePool("bulk read", threads: max(2, loops / 2), waitingMax: Self.waitingMax)
    }

    subscript(queue: DiskQueue) -> ComputePool { queue == .page ? page : bulk }

    var all: [ComputePool] { [page, bulk] }

    /// Calls `done` unless a read hangs.
    func ping(_ done: @escaping @Sendable () -> Void) {
        page.ping { bulk.ping(done) }
    }

    func stop() throws {
        try page.stop()
        try bulk.stop()
    }
}
