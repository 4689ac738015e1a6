// ArchivePrefetch.swift: fetches the files of an archive concurrently, ahead of the thread that replays them.
// Belongs here: the threads, and the bound on memory. Never here: which files are needed (ArchiveRebuild.swift).
// The reader gets each file or its error in order, so it sees what it would see if it fetched the files itself.

package import Machine
internal import Storage

/// Fetches a list of files for one reader, until the list ends, a file fails, or `cancel` is called.
package final class ArchivePrefetch: @unchecked Sendable {
    // @unchecked Sendable: `monitor` guards every var.
    package typealias Fetch = @Sendable (String, StopSignal) throws(ArchiveError) -> [UInt8]

    /// The bound on the files that are in flight or waiting for the reader; a larger file is fetched alone.
    static let bytesMax = 32 << 20
    static let filesMax = 1024

    private let files: [UpcomingFile]
    private let fetch: Fetch
    private let stopping = StopSignal()
    private let monitor = Monitor()
    private let hasArrived = MonitorCondition()
    private let hasCapacity = MonitorCondition()
    /// The fetched files by position, and what each has added to `reservedBytes`.
    private var fetched: [Int: (result: Result<[UInt8], ArchiveError>, byteCount: Int)] = [:]
    private var reservedBytes = 0
    private var nextToTake = 0
    private var nextToFetch = 0
    /// No file from this position on is fetched.
    private var end: Int

    package init(_ files: [UpcomingFile], threads: Int, fetch: @escaping Fetch) {
        self.files = files
        self.fetch = fetch
        end = files.count
        // The threads are detached, because a command must not wait for a hung request whose file it does not need.
        for _ in 0..<min(threads, files.count) { _ = SystemThread("prefetch") { [self] in run() } }
    }

    /// Waits for a file; nil if it is not the next one to be prefetched, so that the caller has to read it.
    package func take(_ path: String) throws(ArchiveError) -> [UInt8]? {
        monitor.lock()
        defer { monitor.unlock() }
        while nextToTake < end, files[nextToTake].path == path {
            guard let file = fetched.removeValue(forKey: nextToTake) else {
                hasArrived.wait(monitor)
                continue
            }
            nextToTake += 1
            reservedBytes -= file.byteCount
            hasCapacity.signal()
            return try file.result.get()
        }
        return nil
    }

    /// Lets the threads exit; only the reader calls this.
    package func cancel() {
        monitor.lock()
        end = 0
        fetched = [:]
        hasCapacity.broadcast()
        monitor.unlock()
        stopping.trigger()
    }

    private func run() {
        while let position = reserve() {
            let file = files[position]
            let result = Result { () throws(ArchiveError) in try fetch(file.path, stopping) }
            monitor.lock()
            var byteCount = file.byteCount
            switch result {
            // A corrupt file may be larger than its name says.
            case .success(let bytes): byteCount = max(byteCount, bytes.count)
            case .failure: end = min(end, position + 1)
            }
            reservedBytes += byteCount - file.byteCount
            fetched[position] = (result, byteCount)
            if position == nextToTake { hasArrived.signal() }
            monitor.unlock()
        }
    }

    /// Waits until the next file fits within the bounds, and returns its position; nil if there is none.
    private func reserve() -> Int? {
        monitor.lock()
        defer { monitor.unlock() }
        while nextToFetch < end, !nextFits { hasCapacity.wait(monitor) }
        // Each thread wakes another, because one file that was taken may have freed capacity for many.
        defer { if nextToFetch >= end || nextFits { hasCapacity.signal() } }
        guard nextToFetch < end else { return nil }
        reservedBytes += files[nextToFetch].byteCount
        nextToFetch += 1
        return nextToFetch - 1
    }

    private var nextFits: Bool {
        let ahead = nextToFetch - nextToTake
        let bytes = reservedBytes + files[nextToFetch].byteCount
        return ahead == 0 || ahead < Self.filesMax && bytes <= Self.bytesMax
    }
}
