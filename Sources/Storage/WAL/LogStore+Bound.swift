// LogStore+Bound.swift: keeps the stored bound (LogBound.swift) ahead of the frames.
// Belongs here: when it is written or withdrawn. Never here: its use at startup (LogStore+Recovery.swift).
// Invariant: a frame is written only if it ends before every valid bound that a power failure could leave.

/// The writer's position relative to the bound, in zones; guarded by `LogStore.monitor`.
struct BoundProgress {
    /// How far a new bound is ahead: 16 MiB of a default segment, which an SD card reads in about a second.
    private static let zonesAhead: UInt64 = 4

    /// The highest zone in which a frame ends, including one that is about to be written.
    private var reached: UInt64
    /// The lowest bound that may be on the disk; `.max` if there is none.
    private var limit: UInt64
    /// The zone from which the bound is renewed; `.max` for a log that keeps none.
    private var renewal: UInt64

    init(_ found: RecoveredState, isRecorded: Bool) {
        reached = found.segments.last.map { LogBound.zone(of: $0.end, in: $0) } ?? 0
        // A bound that was read may be only in the page cache, with a lower one on the disk.
        limit = found.bound == nil ? .max : 0
        renewal = isRecorded || found.bound != nil ? 0 : .max
    }

    var allowsWrite: Bool { reached < limit }
    var isRenewalDue: Bool { reached > 0 && reached >= renewal }

    /// Records where the next frame ends; returns whether that has made a renewal due.
    mutating func advance(to zone: UInt64) -> Bool {
        let wasDue = isRenewalDue
        reached = max(reached, zone)
        return isRenewalDue && !wasDue
    }

    /// Returns the bound to write, if one is due; it may reach the disk at any time, so it applies at once.
    mutating func beginRenewal() -> UInt64? {
        guard isRenewalDue else { return nil }
        let zone = reached &+ Self.zonesAhead
        limit = min(limit, zone)
        return zone
    }

    /// Records that the disk durably has this bound, or none.
    mutating func finishRenewal(_ zone: UInt64, isStored: Bool) {
        limit = isStored ? zone : .max
        // One zone early, so that the writer need not wait.
        renewal = zone &- 1
    }
}

extension LogStore {
    /// Returns once a frame that ends at `end` may be written; usually the housekeeper has seen to that.
    func ensureBound(beyond end: Int, in segment: LogSegment) throws(StorageError) {
        #if SIMULATION
            if StorageBug.logPassesBound.isPlanted, segment.end > LogLimits.sectorBytes { return }
        #endif
        let isAllowed = withLock {
            if bound.advance(to: LogBound.zone(of: end, in: segment)) { requestHousekeeping() }
            return bound.allowsWrite
        }
        guard !isAllowed else { return }
        try renewBound()
        guard !withLock({ bound.allowsWrite }) else { return }
        withLock { segments.recordWriteFull() }
        throw .disk(.full(path: directory))
    }

    /// Moves the bound ahead if that is due; it stays due if a full disk lets its file neither change nor shrink.
    func renewBound() throws(StorageError) {
        boundRenewal.lock()
        defer { boundRenewal.unlock() }
        // The other thread's sync of this file may just have failed, and must not be retried.
        if let failure = withLock({ failure }) { throw failure }
        guard let zone = withLock({ bound.beginRenewal() }) else { return }
        let isStored: Bool
        do throws(DiskError) {
            isStored = try writeBound(LogBound(salt: salt, zone: zone).encoded)
        } catch {
            guard error.isTransient else { throw failPermanently(error) }
            return
        }
        if let boundFile { try runSync(boundFile) }
        withLock {
            bound.finishRenewal(zone, isStored: isStored)
            if bound.isRenewalDue { requestHousekeeping() }
        }
    }

    /// Replaces the file's content; without space or a file descriptor, leaves it empty or absent and returns false.
    private func writeBound(_ bytes: [UInt8]) throws(DiskError) -> Bool {
        do throws(DiskError) {
            // NFS may report a full disk only at the sync, which would fail every start.
            if try boundFile?.size() ?? 0 == 0,
                try disk.freeBytes(directory) < UInt64(LogLimits.controlReserveBytes)
            {
                return false
            }
            let file = try openBoundFile()
            try file.write(bytes, at: 0)
            if try file.size() > UInt64(bytes.count) { try file.truncate(to: UInt64(bytes.count)) }
            return true
        } catch {
            guard error.isTransient else { throw error }
            try boundFile?.truncate(to: 0)
            return false
        }
    }

    private func openBoundFile() throws(DiskError) -> any DiskFile {
        if let boundFile { return boundFile }
        let file = try disk.open("\(directory)/\(LogBound.fileName)", create: true)
        try disk.syncDirectory(directory)
        boundFile = file
        return file
    }
}
