// BaseUpload.swift: uploads a base (a copy of all database pages) to the archive, one part (file) at a time.
// Belongs here: reading and writing parts, and the manifest. Never here: when a base is due (Archiver+Bases.swift).
// Each part is read from the newest committed state, so a slow upload keeps no old page versions in memory. The parts
// thus differ in age; a restore reconciles them by replaying the entries committed meanwhile (Storage's PageReplay).

internal import Etcd
internal import Storage

struct BaseUpload {
    private let chain: ChainName
    private let start: ArchivePosition
    private let nonce: UInt32
    private let pageCount: UInt32
    private var copiedPages: UInt32 = 0
    private var partCount: UInt64 = 0
    /// The state from which the last part was read.
    private(set) var end: StoreState
    private(set) var byteCount = 0
    /// The metadata file that completes the base; `finish` adds the counts of pages and parts.
    var manifest: BaseManifest

    /// - Parameter start: the current end of the archived log in `chain`.
    init(
        in chain: ChainName, at start: ArchivePosition, state: StoreState, nonce: UInt32,
        manifest: BaseManifest
    ) {
        self.chain = chain
        self.start = start
        self.nonce = nonce
        pageCount = state.pageCount
        end = state
        self.manifest = manifest
    }

    var hasAllParts: Bool { copiedPages == pageCount }

    /// Copies the next pages; returns the bytes written.
    mutating func copyPart(
        of pages: PageStore, pagesMax: Int, to store: any ArchiveStore
    ) throws(ArchiveError) -> Int {
        let count = min(pagesMax, Int(pageCount - copiedPages))
        var bytes: [UInt8] = []
        bytes.reserveCapacity(count * PageLimits.pageBytes)
        let state = try archiving { () throws(StorageError) in
            let reader = try pages.openSnapshot()
            reader.skip(to: copiedPages + 1)
            _ = try reader.read(pages: count, into: &bytes)
            return reader.state
        }
        // Pad with zeros, because the database may have shrunk since the upload started.
        bytes += repeatElement(0, count: count * PageLimits.pageBytes - bytes.count)
        let compressed = CompressedBlock.compress(bytes)
        let part = ArchivePart(pages: Bytes(compressed ?? bytes), isCompressed: compressed != nil)
        let name = PartName(start: start.index, nonce: nonce, number: partCount)
        let path = chain.path + PartName.folder + name.text
        let file = ArchiveFile.seal(part.encoded(), as: path)
        try store.write(path, file)
        copiedPages = copiedPages + UInt32(count)
        partCount = partCount + 1
        end = state
        byteCount += file.count
        return file.count
    }

    /// Writes the manifest, once the chain's log has all changes up to `end`.
    ///
    /// - Parameters:
    ///   - logEnd: the chain's last index; it is below `end.index` if the entries in between change no pages.
    ///   - second: when the revision of `end` was created.
    ///   - since: the earliest second that can be restored from this base.
    func finish(
        logEnd: UInt64, second: Int64, since: Int64,
        in store: any ArchiveStore
    ) throws(ArchiveError) -> BaseName {
        var position = ArchivePosition(
            index: min(end.index, logEnd), hash: end.databaseHash, revision: end.header.revision,
            second: second)
        #if SIMULATION
            if ServerBug.baseEndsAtItsStart.isPlanted { position = start }
        #endif
        let name = BaseName(start: start.index, nonce: nonce, end: position, since: since)
        var manifest = manifest
        manifest.startRevision = start.revision
        manifest.pageCount = UInt64(pageCount)
        manifest.partCount = partCount
        let path = chain.path + BaseName.folder + name.text
        try store.write(path, ArchiveFile.seal(manifest.encoded(), as: path))
        return name
    }
}
