// SnapshotManifest.swift: a small file that records the progress of an incoming snapshot.
// Belongs here: the encoding, atomic replacement. Never here: pages (StagedPages.swift).
// Source of the layout: Docs.docc/Pages.md, "incoming". Integers are little-endian.
// Received pages are "staged" in its folder. Invariant: they are synced before a manifest that counts them.

internal import CChecksum

struct SnapshotManifest: Equatable {
    private static let magic: UInt64 = 0x5041_4E53_5452_414D
    private static let completeFlag: UInt8 = 1
    /// Set if the prefix has pages, so that a release that does not know those files ignores the snapshot.
    private static let prefixFlag: UInt8 = 2
    private static let bytesMax =
        20 + 2 * StoreState.bytes + 4 + PageLimits.snapshotSegmentsMax * 12
        + PageLimits.snapshotWantedMax * 4 + 4

    /// Whether every page is either staged or in the database file, so that the snapshot can be installed.
    var isComplete: Bool
    /// The state of the local database file when the transfer began; `empty` if no local pages are reused.
    var base: StoreState
    /// The state of the sender's database in the latest attempt at the transfer.
    var state: StoreState
    /// The valid part of the staged files.
    var extent: StagedPages.Extent
    /// The pages that this member already has; sent to the sender to resume the transfer.
    var baseline: SnapshotBaseline

    func encoded() -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(Self.magic)
        // The database format is stored so that a release that does not support it ignores the snapshot.
        bytes.append(state.header.format.version)
        let hasPrefix = extent.prefixPages > 0
        bytes.append((isComplete ? Self.completeFlag : 0) | (hasPrefix ? Self.prefixFlag : 0))
        bytes.append(UInt16(0))
        bytes.append(extent.records)
        if hasPrefix { bytes.append(extent.prefixPages) }
        base.append(to: &bytes)
        state.append(to: &bytes)
        bytes += baseline.encoded()
        let sum = bytes.withUnsafeBytes { martlet_crc32c(0, $0.baseAddress, $0.count) }
        bytes.append(sum)
        return bytes
    }

    init(
        isComplete: Bool, base: StoreState, state: StoreState, extent: StagedPages.Extent,
        baseline: SnapshotBaseline
    ) {
        self.isComplete = isComplete
        self.base = base
        self.state = state
        self.extent = extent
        self.baseline = baseline
    }

    init?(_ bytes: [UInt8]) {
        let read = bytes.withUnsafeBytes { all -> SnapshotManifest? in
            guard let start = all.baseAddress, all.count > 4 else { return nil }
            var reader = ByteReader(start, count: all.count)
            let sum = martlet_crc32c(0, start, all.count - 4)
            guard reader.integer(UInt64.self) == Self.magic,
                let version = reader.integer(UInt8.self),
                (1...StoreFormat.newest.version).contains(version),
                let flags = reader.integer(UInt8.self),
                flags <= Self.completeFlag | Self.prefixFlag,
                reader.integer(UInt16.self) == 0, let records = reader.integer(UInt32.self),
                let prefixPages = flags & Self.prefixFlag == 0 ? 0 : reader.integer(UInt32.self),
                prefixPages <= PageLimits.pagesMax,
                let base = StoreState(&reader), let state = StoreState(&reader),
                let baseline = SnapshotBaseline(&reader), reader.integer(UInt32.self) == sum,
                reader.remaining == 0
            else { return nil }
            return SnapshotManifest(
                isComplete: flags & Self.completeFlag != 0, base: base, state: state,
                extent: StagedPages.Extent(prefixPages: prefixPages, records: records),
                baseline: baseline)
        }
        guard let read else { return nil }
        self = read
    }

    // MARK: the file

    private static func path(_ folder: String) -> String { folder + "/manifest" }

    /// Loads the manifest in a folder; nil if it is missing, corrupt or in an unsupported format.
    static func load(_ disk: any Disk, _ folder: String) throws(StorageError) -> SnapshotManifest? {
        do throws(DiskError) {
            guard try disk.exists(path(folder)) else { return nil }
            let file = try disk.open(path(folder), create: false)
            var bytes = [UInt8](repeating: 0, count: bytesMax)
            try file.read(into: &bytes, at: 0)
            return SnapshotManifest(bytes)
        } catch {
            throw .disk(error)
        }
    }

    /// Replaces the manifest in a folder, durably.
    func store(_ disk: any Disk, _ folder: String) throws(DiskError) {
        let scratch = Self.path(folder) + ".tmp"
        let file = try disk.open(scratch, create: true)
        try file.truncate(to: 0)
        try file.write(encoded(), at: 0)
        try file.sync()
        try disk.rename(scratch, to: Self.path(folder))
        try disk.syncDirectory(folder)
    }

    /// Durably removes the manifest, which invalidates the other files in the folder.
    static func remove(_ disk: any Disk, _ folder: String) throws(DiskError) {
        try disk.remove(path(folder))
        try disk.remove(path(folder) + ".tmp")
        try disk.syncDirectory(folder)
    }
}
