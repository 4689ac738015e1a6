// SnapshotResponder.swift: the answer to one question of a member that fetches pages, piece by piece.
// Belongs here: the order of the pieces. Never here: which pages (Storage/Snapshot), pace and connections (its hosts).

package import Storage

/// What one end of a transfer sends for one question; it pins a state for as long as it lives.
package final class SnapshotResponder {
    private var copies: PageCopies?
    /// Where a whole state comes from; nil for single pages.
    package let source: SnapshotSource?
    /// What comes next, unless the pages do.
    private var next: TransferChunk?
    private var isFinished = false

    /// - Throws: if the state can't be read.
    package init(to fetchRequest: SnapshotFetchRequest, from pages: PageStore) throws(StorageError) {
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

    /// The next piece, with about so many bytes of pages; nil once all is said.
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
