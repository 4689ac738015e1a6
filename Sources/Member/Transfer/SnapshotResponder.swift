// SnapshotResponder.swift: produces the response to one fetch request, chunk by chunk.
// Belongs here: chunk order. Never here: selecting pages (Storage/Snapshot), pacing and connections (the caller).

package import Storage

/// The sending side of one fetch request; pins a database state for its lifetime.
package final class SnapshotResponder {
    private var copies: PageCopies?
    /// The source of a full snapshot; nil for a request for single pages.
    package let source: SnapshotSource?
    /// A chunk to send before the pages.
    private var next: TransferChunk?
    private var isFinished = false

    package init(to fetchRequest: SnapshotFetchRequest, from pages: PageStore) throws(StorageError)
    {
        switch fetchRequest {
        case .pages(let request):
            copies = PageCopies(request, from: pages)
            source = nil
        case .state(let have):
            let source = try pages.openSnapshotSource(for: have)
            next = .state(source.state)
            self.source = source
        }
    }

    /// Returns the next chunk, with about `bytesMax` bytes of pages; nil once the response is complete.
    package func next(bytesMax: Int) throws(StorageError) -> TransferChunk? {
        guard !isFinished else { return nil }
        if let chunk = next {
            next = nil
            return chunk
        }
        if let pages = try source?.next(bytesMax: bytesMax) { return .pages(pages) }
        if let pages = try copies?.next(bytesMax: bytesMax) { return .copies(pages) }
        isFinished = true
        return source == nil ? .copiesEnd : .end
    }
}
