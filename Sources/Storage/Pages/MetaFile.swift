// MetaFile.swift: records the last checkpoint's state in two slots (disk blocks) that are written alternately.
// Belongs here: the slots. Never here: when they are written (Checkpoint.swift).
// Source of the layout: Docs.docc/Pages.md, "db.meta". A crash can tear only the slot that is being written.

internal import CChecksum

/// The file `db.meta`; its owner calls it from one thread at a time.
final class MetaFile: @unchecked Sendable {
    // @unchecked Sendable: written only while opening or by the single running checkpoint; see FileClaim.
    static let slotStride: UInt64 = 4096
    static let magic: UInt64 = 0x3154_454C_5452_414D
    private static let slotBytes = 24 + StoreState.bytes + 4

    private let file: any DiskFile
    private var sequence: UInt64 = 0
    /// The bytes of the newest slot that `load` found.
    private var newest: [UInt8] = []
    /// The format of the state in each slot.
    private var formats: [StoreFormat] = [.plain, .plain]
    /// The media error that `load` got for one of the slots; cleared when that slot is rewritten.
    private(set) var failure: DiskError?

    init(file: any DiskFile) {
        self.file = file
    }

    var path: String { file.path }

    /// Returns the newest state, or nil if neither slot is valid.
    ///
    /// If one slot has a media error and the other is valid, the valid one is used. The unreadable slot may have been
    /// the newer one, so the caller must check that the log still has all entries after the returned state.
    ///
    /// - Throws: `incompatible` if a newer version of this program wrote the file.
    func load() throws(StorageError) -> StoreState? {
        var result: StoreState?
        for slot in 0..<UInt64(2) {
            var bytes = [UInt8](repeating: 0, count: Self.slotBytes)
            do throws(DiskError) {
                try file.read(into: &bytes, at: slot * Self.slotStride)
            } catch {
                guard error.isMediaError else { throw .disk(error) }
                failure = error
                continue
            }
            guard let (found, state) = try parse(bytes), found > sequence else { continue }
            sequence = found
            newest = bytes
            result = state
        }
        if result == nil, let failure { throw .disk(failure) }
        return result
    }

    /// Rewrites and syncs the loaded slot; must be called before anything relies on the loaded state.
    ///
    /// The slot may exist only in the OS page cache: the previous process may have died before syncing it, or its sync
    /// may have failed. After a failed sync the OS treats the block as clean, so another sync alone would not write it.
    /// If a crash tears this rewrite, the other slot is still intact.
    func rewriteAndSync() throws(StorageError) {
        guard !newest.isEmpty else { return }
        try onDisk { () throws(DiskError) in
            try file.rewriteAndSync(Self.block(newest), at: Self.offset(of: sequence))
        }
    }

    /// Overwrites an unreadable slot with the loaded state; must be called before the store advances from that state.
    ///
    /// Otherwise the slot could become readable again, and a later startup could prefer the state in it, which by then
    /// matches neither the log nor the database file.
    func rewriteUnreadableSlot(_ state: StoreState) throws(StorageError) {
        guard failure != nil else { return }
        try store(state)
    }

    private func parse(_ bytes: [UInt8]) throws(StorageError) -> (UInt64, StoreState)? {
        guard bytes.count == Self.slotBytes else { return nil }
        return try bytes.withUnsafeBufferPointer {
            (all) throws(StorageError) -> (UInt64, StoreState)? in
            guard let start = all.baseAddress else { return nil }
            var reader = ByteReader(start, count: all.count)
            let sum = martlet_crc32c(0, start, Self.slotBytes - 4)
            guard reader.integer(UInt64.self) == Self.magic,
                let version = reader.integer(UInt32.self),
                let pageBytes = reader.integer(UInt32.self),
                let sequence = reader.integer(UInt64.self), let state = StoreState(&reader),
                let stored = reader.integer(UInt32.self), stored == sum
            else { return nil }
            try StoreFormat(version: UInt8(clamping: version)).checkSupported(in: file.path)
            guard version > 0, pageBytes == PageLimits.pageBytes else {
                throw .incompatible(
                    file: file.path, found: "format \(version) with pages of \(pageBytes) bytes")
            }
            formats[Int(sequence % 2)] = state.header.format
            return (sequence, state)
        }
    }

    /// Durably writes a state over the older slot.
    ///
    /// A state with an older format than the other slot's is written to both slots, because an older release refuses
    /// the file as long as either slot has a format that it does not know.
    func store(_ state: StoreState) throws(StorageError) {
        try write(state)
        if formats.contains(where: { $0 > state.header.format }) { try write(state) }
    }

    private func write(_ state: StoreState) throws(StorageError) {
        var bytes: [UInt8] = []
        bytes.append(Self.magic)
        bytes.append(UInt32(state.header.format.version))
        bytes.append(UInt32(PageLimits.pageBytes))
        bytes.append(sequence + 1)
        state.append(to: &bytes)
        let sum = bytes.withUnsafeBytes { martlet_crc32c(0, $0.baseAddress, $0.count) }
        bytes.append(sum)
        try onDisk { () throws(DiskError) in
            try file.write(Self.block(bytes), at: Self.offset(of: sequence + 1))
            try file.sync()
        }
        sequence += 1
        formats[Int(sequence % 2)] = state.header.format
        // Any unreadable slot has now been overwritten, because writes go to the slot that was not loaded.
        failure = nil
    }

    private static func offset(of sequence: UInt64) -> UInt64 { sequence % 2 * slotStride }

    /// Pads a slot to a whole block; a partial write would make the OS read the rest first, which fails on a bad block.
    private static func block(_ slot: [UInt8]) -> [UInt8] {
        slot + [UInt8](repeating: 0, count: Int(slotStride) - slot.count)
    }
}
