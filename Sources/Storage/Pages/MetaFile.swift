// MetaFile.swift: which state the database file stands at, in two slots written by turns.
// Belongs here: the slots. Never here: when they are written (Checkpoint.swift).
// Source of the layout: Docs.docc/Pages.md, "db.meta". A crash while one slot is written leaves the
// other.

internal import CChecksum

/// The file `db.meta`; its owner calls it from one thread at a time.
final class MetaFile: @unchecked Sendable {
    // @unchecked Sendable: only the one running checkpoint, or opening, writes; see
    // FileClaim.
    static let slotStride: UInt64 = 4096
    static let magic: UInt64 = 0x3154_454C_5452_414D
    private static let slotBytes = 24 + StoreState.bytes + 4

    private let file: any DiskFile
    private var sequence: UInt64 = 0
    /// The slot that `load` found to be the newest.
    private var newest: [UInt8] = []
    /// The format of the state in each slot.
    private var formats: [StoreFormat] = [.plain, .plain]
    /// Why `load` could not read one of the slots, until it is written anew.
    private(set) var failure: DiskError?

    init(file: any DiskFile) {
        self.file = file
    }

    var path: String { file.path }

    /// The newest state, or nil if neither slot holds one.
    ///
    /// A slot that the medium does not give back counts as torn if the other one is whole. It may have been the newer
    /// one: whoever builds on the other has to make sure that the log leads on from there.
    ///
    /// - Throws: `incompatible` if a newer version of this program wrote it.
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

    /// Makes what was loaded durable, whatever the last process left in memory; nothing may be built on it before.
    ///
    /// It may have died between writing the slot and its sync, or on that sync, after which the system holds the
    /// slot as clean although the disk never got it: so it is written once more, over itself. The other slot is
    /// still whole if a crash tears this one.
    func rewriteAndSync() throws(StorageError) {
        guard !newest.isEmpty else { return }
        try onDisk { () throws(DiskError) in
            try file.rewriteAndSync(Self.block(newest), at: Self.offset(of: sequence))
        }
    }

    /// Writes the state that was loaded over a slot that could not be read, before anything is built on it.
    ///
    /// Should the medium give that slot back later, it would count again, and the log and the file have gone another
    /// way.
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

    /// Writes a state into the slot of the older one and makes it durable.
    ///
    /// A release refuses the file if either slot has a format that it does not know, so a lower one is written to both.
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
        // It was this one: the other is the newest that could be read.
        failure = nil
    }

    private static func offset(of sequence: UInt64) -> UInt64 { sequence % 2 * slotStride }

    /// A slot as a whole block: of one that is written in part the system reads the rest before, which the medium may
    /// not give back.
    private static func block(_ slot: [UInt8]) -> [UInt8] {
        slot + [UInt8](repeating: 0, count: Int(slotStride) - slot.count)
    }
}
