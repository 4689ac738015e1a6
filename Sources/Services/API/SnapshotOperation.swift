// SnapshotOperation.swift: produces the messages of Maintenance.Snapshot: a copy of the store, then its checksum.
// Belongs here: framing, and choosing the format. Never here: the file's contents (Storage, EtcdExporter),
// back-pressure (LongReads+Snapshot.swift).
// Source: Rules.md M8: chunks of 32 KiB, then the SHA-256 of all of them, so that the total length mod 512 is 32.

internal import Etcd
internal import Member
internal import Storage

/// A snapshot in progress, which pins (retains) one database state until it is read; confined to its event loop.
final class SnapshotOperation {
    private enum Source {
        /// An SQLite file whose values are stored in full, without compression or deltas.
        case sqlite(SnapshotReader)
        /// A file in etcd's format, built from the rows on a dedicated connection.
        case etcd(EtcdExporter, LoopReader)
    }

    private static let chunkBytes = 32 << 10
    private static let pagesPerStep = 32

    /// Nil once everything is read.
    private var source: Source?
    /// Nil once the checksum has been sent.
    private var digest: SHA256? = SHA256()
    /// The read buffer, whose first `sentBytes` bytes have been sent.
    private var content: [UInt8] = []
    private var sentBytes = 0
    /// The bytes of the file left to send, without the checksum; nil until a first pass has computed the file's size.
    private var remaining: UInt64?

    init(pages: PageStore, format: SnapshotFormat) throws(StorageError) {
        switch format {
        case .sqlite:
            source = .sqlite(try pages.openPlainSnapshot())
        case .etcd:
            let reader = try LoopReader(try pages.openReader())
            do throws(StorageError) {
                try reader.open()
                // An empty read suspends the transaction and frees its pages, even if the client never reads.
                try reader.readResumable { _ in }
            } catch {
                throw reader.explain(error)
            }
            source = .etcd(EtcdExporter(reader.keys.connection), reader)
        }
    }

    var isDone: Bool { digest == nil }

    /// The next message; nil if `step` has to read more first, or after the last message.
    func next() -> [UInt8]? {
        guard let digest else { return nil }
        let count = min(content.count - sentBytes, Self.chunkBytes)
        guard source == nil || count == Self.chunkBytes, let remaining else { return nil }
        guard count > 0 else {
            self.digest = nil
            return digest.finish().withUnsafeBytes { Self.message($0, remaining: 0) }
        }
        let left = remaining - UInt64(count)
        self.remaining = left
        return content.withUnsafeBytes { bytes in
            let chunk = UnsafeRawBufferPointer(rebasing: bytes[sentBytes..<(sentBytes + count)])
            sentBytes += count
            digest.update(chunk)
            return Self.message(chunk, remaining: left)
        }
    }

    /// Reads a bounded amount of the file into the buffer, or continues to compute the file's size.
    func step() throws(StorageError) {
        content.removeSubrange(..<sentBytes)
        sentBytes = 0
        switch source {
        case .sqlite(let reader):
            guard try reader.measure() else { return }
            if remaining == nil { remaining = reader.totalBytes }
            if try reader.read(pages: Self.pagesPerStep, into: &content) == 0 { close() }
        case .etcd(let exporter, let reader):
            do throws(StorageError) {
                let hasMore = try reader.readResumable { (_) throws(StorageError) in
                    try exporter.step()
                }
                exporter.takeOutput(into: &content)
                if remaining == nil { remaining = exporter.byteCount }
                if !hasMore { close() }
            } catch {
                throw reader.explain(error)
            }
        case nil: return
        }
    }

    /// Whether the pinned state keeps too many page versions in memory.
    func isTooOld(overlayBytesMax: Int) -> Bool {
        switch source {
        case .sqlite(let reader): reader.isTooOld(overlayBytesMax: overlayBytesMax)
        case .etcd(_, let reader): reader.isTooOld(overlayBytesMax: overlayBytesMax)
        case nil: false
        }
    }

    func close() {
        source = nil
    }

    private static func message(_ blob: UnsafeRawBufferPointer, remaining: UInt64) -> [UInt8] {
        var writer = ProtoWriter(capacity: blob.count + 32)
        writer.snapshotResponse(
            remainingBytes: remaining, blob: blob, version: Product.storageVersion)
        return writer.take()
    }
}
