// EtcdLog.swift: reads etcd's WAL and collects the entries that its database has not applied.
// Belongs here: frames, checksums, entry order. Never here: the requests in entries (EtcdReplay).
// Source: the WAL format of etcd 3.4 and 3.5. A frame starts with 8 little-endian bytes: the low 56 bits are the record
// size and, if the top bit is set, the low 3 bits of the top byte are the padding size. The record {1 type, 2 crc, 3
// data} and the padding follow. The CRC-32C is cumulative; a record of type 4 holds its current value.

internal import Bolt
internal import CChecksum
internal import Etcd
internal import Glibc
internal import Member

/// A WAL file, loaded into memory.
struct EtcdLogFile {
    let path: String
    let sequence: UInt64
    let firstIndex: UInt64
    let bytes: [UInt8]

    /// Parses a file name such as "0000000000000001-0000000000000a1b.wal"; nil if it is not a WAL file name.
    static func numbers(ofName name: String) -> (sequence: UInt64, index: UInt64)? {
        guard name.hasSuffix(".wal") else { return nil }
        let parts = name.dropLast(4).split(separator: "-", omittingEmptySubsequences: false)
        guard parts.count == 2, parts.allSatisfy({ $0.utf8.count == 16 }),
            let sequence = UInt64(parts[0], radix: 16), let index = UInt64(parts[1], radix: 16)
        else { return nil }
        return (sequence, index)
    }
}

/// An entry of etcd's Raft log (raftpb.Entry).
struct EtcdEntry: FieldMessage {
    /// The entry type of a membership change.
    static let memberChange: Int32 = 1

    var type: Int32 = 0
    var term: UInt64 = 0
    var index: UInt64 = 0
    var data = Bytes()

    static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &type)
        try fields.field(2, &term)
        try fields.field(3, &index)
        try fields.field(4, &data)
    }
}

/// The contents of a WAL: the entries after a given index, and the commit index.
struct EtcdLog {
    /// The entries after the requested index, in order.
    private(set) var entries: [EtcdEntry] = []
    /// A summary of all entries that were read, including those up to the requested index.
    private(set) var outline = EtcdLogOutline.empty
    /// The cluster and member that wrote the WAL; nil if it has no metadata record.
    private(set) var owner: Identity?
    /// The index of the last snapshot that is recorded in the files that were read; 0 if there is none.
    private(set) var snapshotIndex: UInt64 = 0
    /// The member's current term, which an election may have raised above that of its last entry.
    private(set) var currentTerm: UInt64 = 0
    /// Whether a crash cut off the last record.
    private(set) var hasTornTail = false
    private let after: UInt64
    private var checksum: UInt32 = 0
    private var hasChecksum = false

    /// The limit on buffered entry bytes; a database that lags further behind its WAL is refused.
    static let entryBytesMax = 1 << 30
    private var entryBytes = 0

    /// Reads consecutive WAL files.
    ///
    /// - Throws: `corrupt` for any invalid record except a torn one at the end of the last file.
    init(_ files: [EtcdLogFile], after index: UInt64) throws(CommandError) {
        after = index
        for (position, file) in files.enumerated() {
            try read(file, isLast: position == files.count - 1)
        }
    }

    private mutating func read(_ file: EtcdLogFile, isLast: Bool) throws(CommandError) {
        var offset = 0
        while offset + 8 <= file.bytes.count {
            let lengthField = file.bytes.withUnsafeBytes {
                $0.boltInteger(at: offset, as: UInt64.self)
            }
            if lengthField == 0 {
                // A zero length marks the end of the file's data, unless a record follows.
                guard !Self.hasRecord(file.bytes, after: offset) else {
                    throw Self.corruptionError(file, offset, "zeros followed by a record")
                }
                return
            }
            let size = lengthField & 0x00FF_FFFF_FFFF_FFFF
            let padding = lengthField >> 63 == 1 ? lengthField >> 56 & 7 : 0
            guard size > 0, size + padding <= UInt64(file.bytes.count - offset - 8) else {
                return try handleBadRecord(
                    file, offset, isLast, "a record of \(size) bytes extends past the end")
            }
            let start = offset + 8
            let record: EtcdLogRecord
            do throws(WireError) {
                record = try EtcdLogRecord(
                    decoding: Array(file.bytes[start..<(start + Int(size))]))
            } catch {
                return try handleBadRecord(file, offset, isLast, "\(error)")
            }
            guard let data = checked(record) else {
                return try handleBadRecord(
                    file, offset, isLast, "a record does not match its checksum")
            }
            let isKnown: Bool
            do throws(WireError) {
                isKnown = try apply(record.type, data)
            } catch {
                throw Self.corruptionError(file, offset, "\(error)")
            }
            guard isKnown else {
                throw Self.corruptionError(file, offset, "a record of type \(record.type)")
            }
            guard entryBytes <= Self.entryBytesMax else {
                throw .refused(
                    "\(file.path): more than \(Self.entryBytesMax) bytes of entries are not in the "
                        + "database yet: start etcd on this directory once and stop it")
            }
            offset = start + Int(size + padding)
        }
    }

    /// Accepts an invalid record if it is the torn tail of the log, and throws otherwise.
    ///
    /// A crash leaves unwritten sectors zeroed. A bad record that is complete, or precedes another, is corruption.
    private mutating func handleBadRecord(
        _ file: EtcdLogFile, _ offset: Int, _ isLast: Bool, _ reason: String
    ) throws(CommandError) {
        guard isLast, Self.isTorn(file.bytes, from: offset) else {
            throw Self.corruptionError(file, offset, reason)
        }
        hasTornTail = true
    }

    private static let sectorBytes = 512

    /// Whether an invalid record is a torn write; doubtful cases count as corruption.
    ///
    /// A corrupt length field resembles a torn write, so the following bytes decide: no record follows a torn one, and
    /// its first unwritten sector comes right after a sector that was written to its end.
    private static func isTorn(_ bytes: [UInt8], from offset: Int) -> Bool {
        let lengthField = bytes.withUnsafeBytes { $0.boltInteger(at: offset, as: UInt64.self) }
        let size = lengthField & 0x00FF_FFFF_FFFF_FFFF
        guard !hasRecord(bytes, after: offset + 8) else { return false }
        let padding = lengthField >> 63 == 1 ? lengthField >> 56 & 7 : 0
        guard size + padding <= UInt64(bytes.count - offset - 8) else {
            // The record is torn only if the file was cut short. If the file ends in zeros, the length is corrupt.
            return bytes.suffix(sectorBytes).contains { $0 != 0 }
        }
        let end = offset + 8 + Int(size)
        var start = offset
        while start < end {
            let next = min((start / sectorBytes + 1) * sectorBytes, end)
            if bytes[start..<next].allSatisfy({ $0 == 0 }) {
                return bytes[..<start].suffix(8).contains { $0 != 0 }
            }
            start = next
        }
        return false
    }

    private static func isZero(_ bytes: [UInt8], from offset: Int) -> Bool {
        bytes.withUnsafeBytes { all in
            guard offset < all.count, let start = all.baseAddress?.advanced(by: offset) else {
                return true
            }
            // All bytes are zero if the first is zero and each equals its predecessor.
            return all[offset] == 0 && memcmp(start, start + 1, all.count - offset - 1) == 0
        }
    }

    /// Whether a well-formed record starts at or after an offset.
    private static func hasRecord(_ bytes: [UInt8], after offset: Int) -> Bool {
        var position = (offset + 7) / 8 * 8
        // Fast path: most of a file is preallocated zeros, and probing every offset takes a second.
        guard !isZero(bytes, from: position) else { return false }
        while position + 8 < bytes.count {
            defer { position += 8 }
            let lengthField = bytes.withUnsafeBytes {
                $0.boltInteger(at: position, as: UInt64.self)
            }
            let size = lengthField & 0x00FF_FFFF_FFFF_FFFF
            guard size > 4, size <= UInt64(bytes.count - position - 8) else { continue }
            let padding = (8 - size % 8) % 8
            guard lengthField >> 56 == (padding == 0 ? 0 : 0x80 | padding),
                bytes[position + 8] == 0x08
            else {
                continue
            }
            do throws(WireError) {
                let record = try EtcdLogRecord(
                    decoding: Array(bytes[(position + 8)..<(position + 8 + Int(size))]))
                if (1...5).contains(record.type) { return true }
            } catch {
                continue
            }
        }
        return false
    }

    private static func corruptionError(
        _ file: EtcdLogFile, _ offset: Int, _ reason: String
    ) -> CommandError {
        .corrupt(file: file.path, reason: "the log is corrupt at offset \(offset): \(reason)")
    }

    /// Verifies the record and advances the running checksum; returns its data, or nil on a mismatch.
    private mutating func checked(_ record: EtcdLogRecord) -> Bytes? {
        if record.type == EtcdLogRecord.checksumType {
            guard !hasChecksum || record.checksum == checksum else { return nil }
            checksum = record.checksum
            hasChecksum = true
            return record.data
        }
        let sum = record.data.withUnsafeBytes {
            martlet_crc32c(checksum, $0.baseAddress, $0.count)
        }
        guard sum == record.checksum else { return nil }
        checksum = sum
        return record.data
    }

    /// Applies a record to the parsed state; returns false if its type is unknown.
    private mutating func apply(_ type: Int64, _ data: Bytes) throws(WireError) -> Bool {
        switch type {
        case EtcdLogRecord.entryType:
            let entry = try EtcdEntry(decoding: data.array)
            outline.append(
                index: entry.index, term: entry.term,
                checksum: entry.data.withUnsafeBytes {
                    martlet_crc32c(0, $0.baseAddress, $0.count)
                })
            guard entry.index > after else { return true }
            // An entry replaces a deposed leader's entries at the same and later indexes.
            while let last = entries.last, last.index >= entry.index {
                entryBytes -= last.data.count
                entries.removeLast()
            }
            entryBytes += entry.data.count
            entries.append(entry)
        case EtcdLogRecord.stateType:
            let state = try EtcdHardState(decoding: data.array)
            currentTerm = state.term
            outline.committed = state.commit
        case EtcdLogRecord.ownerType:
            let owner = try EtcdLogOwner(decoding: data.array)
            self.owner = Identity(clusterID: owner.clusterID, memberID: owner.memberID)
        case EtcdLogRecord.snapshotType:
            snapshotIndex = try EtcdLogSnapshot(decoding: data.array).index
        default: return type == EtcdLogRecord.checksumType
        }
        return true
    }
}

/// The member that wrote a WAL (etcdserverpb.Metadata).
private struct EtcdLogOwner: FieldMessage {
    var memberID: UInt64 = 0
    var clusterID: UInt64 = 0

    static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &memberID)
        try fields.field(2, &clusterID)
    }
}

/// A snapshot marker, from which replay can start (walpb.Snapshot).
private struct EtcdLogSnapshot: FieldMessage {
    var index: UInt64 = 0

    static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &index)
    }
}

/// A record of the log (walpb.Record).
struct EtcdLogRecord: FieldMessage {
    static let ownerType: Int64 = 1
    static let entryType: Int64 = 2
    static let stateType: Int64 = 3
    static let checksumType: Int64 = 4
    static let snapshotType: Int64 = 5

    var type: Int64 = 0
    private var wideChecksum: UInt64 = 0
    var data = Bytes()
    var checksum: UInt32 { UInt32(truncatingIfNeeded: wideChecksum) }

    static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &type)
        try fields.field(2, &wideChecksum)
        try fields.field(3, &data)
    }
}

/// raftpb.HardState, without the vote.
struct EtcdHardState: FieldMessage {
    var term: UInt64 = 0
    var commit: UInt64 = 0

    static var empty: Self { Self() }

    mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, &term)
        try fields.field(3, &commit)
    }
}
