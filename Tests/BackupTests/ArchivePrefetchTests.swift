// ArchivePrefetchTests.swift: which files of an archive are listed and fetched ahead, in which order and how many.
// Belongs here: plans, bounds and errors. Never here: buckets (Tests/Conformance/test_bucket_connections.py).

import Glibc
import Machine
import Synchronization
import Testing

@testable import Backup

@Suite("archive prefetch", .timeLimit(.minutes(5)))
struct ArchivePrefetchTests {
    private final class Counter: Sendable {
        private let count = Mutex(0)

        var value: Int { count.withLock { $0 } }
        func add() { count.withLock { $0 += 1 } }
        func wait(for wanted: Int) { while value < wanted, !Task.isCancelled { usleep(200) } }
    }

    private func files(_ count: Int, bytes: Int = 10) -> [UpcomingFile] {
        (0..<count).map { UpcomingFile(path: "\($0)", byteCount: bytes) }
    }

    private static let bounds: [(Int, Int)] = [(10, 1024), (4 << 20, 8), (64 << 20, 1)]

    @Test("files arrive in order, and no more are ahead than the bounds allow", arguments: bounds)
    func bounded(bytes: Int, ahead: Int) throws {
        let started = Counter()
        let list = files(ahead + 20, bytes: bytes)
        let prefetch = ArchivePrefetch(list, threads: 4) { path, _ in
            started.add()
            return Array(path.utf8)
        }
        defer { prefetch.cancel() }
        for (taken, file) in list.enumerated() {
            let allowed = min(taken + ahead, list.count)
            started.wait(for: allowed)
            #expect(started.value == allowed)
            #expect(try prefetch.take(file.path) == Array(file.path.utf8))
        }
    }

    @Test("an error waits for its turn, and other reads are left to the caller")
    func failure() throws {
        let failed = Counter()
        let prefetch = ArchivePrefetch(files(5), threads: 2) { (path, _) throws(ArchiveError) in
            if path == "1" {
                failed.add()
                throw .missing(file: path)
            }
            failed.wait(for: 1)
            return [7]
        }
        defer { prefetch.cancel() }
        #expect(try prefetch.take("other") == nil)
        #expect(try prefetch.take("0") == [7])
        #expect(throws: ArchiveError.missing(file: "1")) { try prefetch.take("1") }
        #expect(try prefetch.take("2") == nil)
    }

    @Test("canceling interrupts every request")
    func cancel() throws {
        let started = Counter()
        let stopped = Counter()
        let prefetch = ArchivePrefetch(files(9), threads: 3) { _, stopping in
            started.add()
            if !stopping.pause(until: MonotonicClock.nanoseconds + 600_000_000_000) {
                stopped.add()
            }
            return []
        }
        started.wait(for: 3)
        prefetch.cancel()
        stopped.wait(for: 3)
        #expect(try prefetch.take("0") == nil)
        #expect(started.value == 3)
    }

    private let name = ChainName(timeline: 1, created: 1, nonce: 1)

    private func segment(_ first: UInt64, _ last: UInt64) -> SegmentName {
        let end = ArchivePosition(index: last, hash: 0, revision: Int64(last), second: 0)
        return SegmentName(end: end, first: first, byteCount: 1)
    }

    @Test("a plan covers the base, skips duplicates, and ends at the target or at a gap")
    func plan() {
        let base = BaseName(start: 2, nonce: 0, end: segment(3, 3).end, since: 0)
        let log = [
            segment(1, 2), segment(3, 4), segment(5, 6), segment(3, 6), segment(7, 8),
            segment(10, 11),
        ]
        let chain = ArchiveChain(name: name, bases: [base], segments: log)
        func ends(reaching revision: Int64) -> [UInt64] {
            chain.segments(from: base) { $0.revision < revision }.map(\.end.index)
        }
        #expect(ends(reaching: 3) == [4])
        #expect(ends(reaching: 6) == [4, 6])
        #expect(ends(reaching: 11) == [4, 6, 8])
    }

    @Test(
        "a listing from a known end omits older files, and still finds the end of a log that has shrunk"
    )
    func listing() throws {
        let volume = ModelPlace.Volume(ModelTime())
        let folder = name.path + SegmentName.folder
        let log = [segment(1, 2), segment(3, 4), segment(5, 6)]
        volume.createFolder(folder)
        for file in log { try volume.write(folder + file.text, []) }
        let grown = try ArchiveChain(name, in: volume, tailOnly: true, from: 4)
        #expect(grown.segments == Array(log[1...]))
        let shrunk = try ArchiveChain(name, in: volume, tailOnly: true, from: 8)
        #expect(shrunk.segments == log)
    }
}
