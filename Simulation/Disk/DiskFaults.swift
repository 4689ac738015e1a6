// DiskFaults.swift: the faults and latencies that a simulated disk can be asked for.
// Belongs here: descriptions. Never here: applying them (FaultInjector.swift), power loss (PowerLoss.swift).

import Glibc

/// A disk's fault settings; rates are per million operations.
package struct DiskFaults: Equatable, Sendable {
    package var readErrors: UInt64 = 0
    /// Also applies to metadata changes: create, rename, remove and truncate.
    package var writeErrors: UInt64 = 0
    /// Also applies to directory syncs.
    package var syncErrors: UInt64 = 0
    /// The rate of database file writes that land on the wrong page.
    package var misdirects: UInt64 = 0
    /// The limit on the total size of all files.
    package var capacityBytes: UInt64 = 1 << 40
    /// The mean sync latency.
    package var syncMicroseconds: UInt64 = 300
    /// The latency of a read on the replica's thread; 0 if negligible.
    package var readMicroseconds: UInt64 = 0
    /// The rate of log syncs that stall for `stallMicroseconds`.
    package var stalls: UInt64 = 0
    package var stallMicroseconds: UInt64 = 0

    package init() {}

    var isCapacityLimited: Bool { capacityBytes < 1 << 40 }

    /// Whether any fault other than latency is enabled.
    var hasErrors: Bool { readErrors > 0 || affectsWrites }

    /// Whether a write may fail or go astray.
    var affectsWrites: Bool { writeErrors + syncErrors + misdirects > 0 || isCapacityLimited }
}

/// The effect of `DiskFaults` on one operation.
package enum DiskFaultKind: Sendable {
    case readError, writeError, syncError, diskFull, misdirectedWrite
}

/// The operations that a test can make fail; all but `read` are mutations.
package enum OperationKind: Hashable, Sendable {
    case create, remove, rename, syncDirectory, write, truncate, sync, read
}

/// A mutation that succeeded or was made to fail.
package struct DiskOperation: Equatable, Sendable {
    package var kind: OperationKind
    package var path: String
}

/// How an operation that a test has chosen fails.
package enum ScriptedFault: Equatable, Sendable {
    /// It fails with this errno and changes nothing.
    case failed(code: Int32)
    /// The disk is full; a write first stores this many bytes.
    case full(written: Int)

    package static var ioError: ScriptedFault { .failed(code: EIO) }
}
