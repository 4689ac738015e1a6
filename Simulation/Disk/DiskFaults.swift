// DiskFaults.swift: the fault rates and latencies of a simulated disk.
// Belongs here: settings. Never here: applying them (SimulatedDisk.swift).

/// A disk's fault settings; rates are per million operations.
struct DiskFaults: Equatable {
    var readErrors: UInt64 = 0
    /// Also applies to metadata changes: create, rename, remove and truncate.
    var writeErrors: UInt64 = 0
    /// Also applies to directory syncs.
    var syncErrors: UInt64 = 0
    /// The rate of database file writes that land on the wrong page.
    var misdirects: UInt64 = 0
    /// The limit on the total size of all files.
    var capacityBytes: UInt64 = 1 << 40
    /// The mean sync latency.
    var syncMicroseconds: UInt64 = 300
    /// The latency of a read on the replica's thread; 0 if negligible.
    var readMicroseconds: UInt64 = 0
    /// The rate of log syncs that stall for `stallMicroseconds`.
    var stalls: UInt64 = 0
    var stallMicroseconds: UInt64 = 0

    /// Whether any fault other than latency is enabled.
    var hasErrors: Bool { readErrors > 0 || affectsWrites }

    /// Whether a write may fail or go astray.
    var affectsWrites: Bool { writeErrors + syncErrors + misdirects > 0 || capacityBytes < 1 << 40 }
}

/// How much unsynced data survives a power loss.
enum PowerLoss: UInt8, CaseIterable {
    case nothing, everything, some
}
