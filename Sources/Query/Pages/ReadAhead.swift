// ReadAhead.swift: fetches pages in growing batches while a query scans, because each fetch is a round trip.
// Belongs here: detecting sequential reads. Never here: caching pages for reuse, which SQLite does.

internal import Storage

/// A page source with read-ahead; used by one thread at a time.
final class ReadAhead: ReadOnlyPages {
    /// The maximum number of pages in one fetch: 128 KiB, which fits into a socket's buffer.
    static let batchPagesMax = 32
    /// The maximum number of sequential scans that are tracked at once; a join has several.
    private static let batchesMax = 8
    /// A read still counts as sequential after skipping this many pages, which may belong to other tables.
    private static let gapPagesMax = 4

    private struct Batch {
        let pages: Range<Int>
        let bytes: [UInt8]
    }

    private let source: any PageSource
    /// Ordered from least to most recently used.
    private var batches: [Batch] = []
    /// Why a read failed; SQLite itself reports only an I/O error.
    private(set) var failure: QueryFailure?

    init(_ source: any PageSource) {
        self.source = source
    }

    var byteCount: Int { Int(source.pageCount) * PageLimits.pageBytes }

    /// Copies bytes that lie within one page of the database; false on failure.
    func copy(at offset: Int, to output: UnsafeMutableRawBufferPointer) -> Bool {
        let batch: Batch
        do throws(QueryFailure) {
            batch = try takeBatch(with: offset / PageLimits.pageBytes + 1)
        } catch {
            failure = error
            return false
        }
        batches.append(batch)
        let start = offset - (batch.pages.lowerBound - 1) * PageLimits.pageBytes
        batch.bytes.withUnsafeBytes {
            output.copyMemory(
                from: UnsafeRawBufferPointer(rebasing: $0[start..<start + output.count]))
        }
        return true
    }

    private func takeBatch(with page: Int) throws(QueryFailure) -> Batch {
        if let index = batches.lastIndex(where: { $0.pages.contains(page) }) {
            return batches.remove(at: index)
        }
        var count = 1
        let scan = batches.lastIndex {
            page >= $0.pages.upperBound && page <= $0.pages.upperBound + Self.gapPagesMax
        }
        if let scan {
            count = min(2 * batches.remove(at: scan).pages.count, Self.batchPagesMax)
        } else if batches.count == Self.batchesMax {
            batches.removeFirst()
        }
        let bytes = try source.read(
            from: UInt32(page), count: min(count, Int(source.pageCount) - page + 1))
        return Batch(pages: page..<page + bytes.count / PageLimits.pageBytes, bytes: bytes)
    }
}
