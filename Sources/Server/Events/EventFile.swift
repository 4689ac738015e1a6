// EventFile.swift: the file of a member's events, which can still be written when the disk is full.
// Belongs here: its format, an `EventLog` and padding, and its modification time. Never here: what and when to save.
// The padding is a field that no release reads. It reserves the space in which a full disk's events are recorded.

internal import Diagnostics
internal import Etcd
internal import Glibc
internal import Member
internal import Offline
internal import Storage

struct EventFile: Sendable {
    private static let bytesMax = 1 << 20
    /// Enough for some hundred events.
    private static let reserveBytes = 32 << 10
    private static let paddingHeaderBytes = 4

    private let path: String
    private let disk: any Disk
    /// After a failed fsync the file's contents are unknown, so it is only replaced, and not synced again.
    private var hasFailedSync = false

    init(in directory: DataDirectory) {
        path = "\(directory.path)/\(FileName.events)"
        disk = directory.disk
    }

    /// The saved events, and the modification time in milliseconds since 1970.
    func load() -> (log: EventLog, time: Int64) {
        var status = stat()
        var log = EventLog.empty
        guard stat(path, &status) == 0,
            case .success(let bytes) = Result(catching: {
                try InputFile.contents(of: path, bytesMax: Self.bytesMax)
            })
        else { return (log, 0) }
        var reader = ProtoReader(bytes)
        do throws(WireError) {
            try log.merge(from: &reader)
        } catch {
            // An overwrite can be torn; the events before the tear are kept.
        }
        return (log, Int64(status.st_mtim.tv_sec * 1000 + status.st_mtim.tv_nsec / 1_000_000))
    }

    /// Sets the modification time, in milliseconds since 1970, which needs no free space.
    func touch(_ time: Int64) {
        let time = timeval(tv_sec: Int(time / 1000), tv_usec: Int(time % 1000) * 1000)
        utimes(path, [time, time])
    }

    /// Replaces the file atomically, or overwrites it if there is no space for another.
    mutating func save(_ log: EventLog) throws(DiskError) {
        let bytes = log.encoded()
        do throws(DiskError) {
            try disk.replace(path, with: Self.padded(bytes, to: bytes.count + Self.reserveBytes))
            hasFailedSync = false
        } catch {
            guard case .full = error, !hasFailedSync else { throw error }
            try overwrite(with: log)
        }
    }

    /// Keeps the file's size, for which the oldest events are left out once the reserve is used up.
    private mutating func overwrite(with all: EventLog) throws(DiskError) {
        let file = try disk.open(path, create: false)
        let size = Int(min(try file.size(), UInt64(Self.bytesMax)))
        var log = all
        while log.encoded().count + Self.paddingHeaderBytes > size {
            let count = log.events.count
            log.keep(max(1, count * 9 / 10))
            guard log.events.count < count else { throw .full(path: path) }
        }
        try file.write(Self.padded(log.encoded(), to: size), at: 0)
        hasFailedSync = true
        try file.sync()
        hasFailedSync = false
    }

    /// Appends field 15 with zeros; its length is always a varint of three bytes, so that any size can be reached.
    private static func padded(_ bytes: [UInt8], to size: Int) -> [UInt8] {
        let count = size - bytes.count - paddingHeaderBytes
        let header: [Int] = [15 << 3 | 2, count | 0x80, count >> 7 | 0x80, count >> 14]
        return bytes + header.map { UInt8(truncatingIfNeeded: $0) }
            + [UInt8](repeating: 0, count: count)
    }
}
