// EtcdLog.swift: etcd's log of requests: which of them its database does not have yet.
// Belongs here: frames, checksums, the order of entries. Never here: what entries ask for (EtcdReplay).
// Source: etcd's write-ahead log as files of 3.4 and 3.5 have it. A frame: 8 bytes little-endian, of which the
// low 56 bits are the record's size and, if the top bit is set, the low 3 bits of the top byte the padding;
// then the record {1 type, 2 crc, 3 data} and the padding. The CRC-32C runs on over all data; a record of
// type 4 says where it stands.

internal import Bolt
internal import CChecksum
internal import Etcd
internal import Glibc
internal import Member

/// A file of the log, in memory.
struct EtcdLogFile {
    let path: String
    let sequence: UInt64
    /// The entry that the file begins with.
    let firstIndex: UInt64
    let bytes: [UInt8]

    /// The numbers in a file's name, "0000000000000001-0000000000000a1b.wal"; nil for another file.
    static func numbers(ofName name: String) -> (sequence: UInt64, index: UInt64)? {
        guard name.hasSuffix(".wal") else { return nil }
        let parts = name.dropLast(4).split(separator: "-", omittingEmptySubsequences: false)
        guard parts.count == 2, parts.allSatisfy({ $0.utf8.count == 16 }),
            let sequence = UInt64(parts[0], radix: 16), let index = UInt64(parts[1], radix: 16)
        else { return nil }
        return (sequence, index)
    }
}

/// An entry of etcd's Raft (raftpb.Entry).
struct EtcdEntry: WireDecodable {
    /// The type of entries that change the members.
    static let memberChange: Int32 = 1

    var type: Int32 = 0
    var term: UInt64 = 0
    var index: UInt64 = 0
    var data = Bytes()

    static var empty: Self { Self() }

    mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: type = try reader.int32(field)
            case 2: term = try reader.uint64(field)
            case 3: index = try reader.uint64(field)
            case 4: data = try reader.bytes(field)
            default: try reader.skip(field)
            }
        }
    }
}

/// What a log says: entries after an index, and what was known to be committed.
struct EtcdLog {
    /// Entries after the index that was asked for, in order.
    private(set) var entries: [EtcdEntry] = []
    /// Which entries there are, those before included.
    private(set) var outline = EtcdLogOutline.empty
    /// Whose log it is; nil if it does not say.
    private(set) var owner: Identity?
    /// The entry at which etcd last saved or received a snapshot; 0 if it never did.
    private(set) var snapshotIndex: UInt64 = 0
    /// The member's current term, which an election may have raised above that of its last entry.
    private(set) var currentTerm: UInt64 = 0
    /// A record at the very end that a crash cut off.
    private(set) var hasTornTail = false
    private let after: UInt64
    private var checksum: UInt32 = 0
    private var hasChecksum = false

    /// Bytes of entries that are kept; a database is never that far behind its log.
    static let entryBytesMax = 1 << 30
    private var entryBytes = 0

    /// Reads files that follow on one another.
    ///
    /// - Throws: `damaged` for anything but a record that is cut off at the end of the last file.
    init(_ files: [EtcdLogFile], after index: UInt64) throws(CommandError) {
        after = index
        for (position, file) in files.enumerated() {
            try read(file, isLast: position == files.count - 1)
        }
    }

    private mutating func read(_ file: EtcdLogFile, isLast: Bool) throws(CommandError) {
        var offset = 0
        while offset + 8 <= file.bytes.count {
            let lengthField = file.bytes.withUnsafeBytes { $0.boltInteger(at: offset, as: UInt64.self) }
            if lengthField == 0 {
                // The end, unless something stands behind it.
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
                return try handleBadRecord(file, offset, isLast, "a record does not match its checksum")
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

    /// A bad record: the torn end of the log, or damage.
    ///
    /// A crash leaves sectors of zeroes where it had not written yet; what was written whole and is wrong
    /// now, or has more behind it, is damage.
    private mutating func handleBadRecord(
        _ file: EtcdLogFile, _ offset: Int, _ isLast: Bool, _ reason: String
    ) throws(CommandError) {
        guard isLast, Self.isTorn(file.bytes, from: offset) else {
            throw Self.corruptionError(file, offset, reason)
        }
        hasTornTail = true
    }

    private static let sectorBytes = 512

    /// Whether a bad record is one that a crash cut off; everything in doubt is damage.
    ///
    /// A damaged length looks like a cut too: it is told by what lies behind. A sector that was never
    /// written follows on one that was written to its end, and no record follows on a torn one.
    private static func isTorn(_ bytes: [UInt8], from offset: Int) -> Bool {
        let lengthField = bytes.withUnsafeBytes { $0.boltInteger(at: offset, as: UInt64.self) }
        let size = lengthField & 0x00FF_FFFF_FFFF_FFFF
        guard !hasRecord(bytes, after: offset + 8) else { return false }
        let padding = lengthField >> 63 == 1 ? lengthField >> 56 & 7 : 0
        guard size + padding <= UInt64(bytes.count - offset - 8) else {
            // The file itself is cut: what was prepared for more would end in zeroes.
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

    /// Whether nothing but zeroes follow from an offset on.
    private static func isZero(_ bytes: [UInt8], from offset: Int) -> Bool {
        bytes.withUnsafeBytes { all in
            guard offset < all.count, let start = all.baseAddress?.advanced(by: offset) else {
                return true
            }
            // Each byte is as the one before it, and the first one is zero.
            return all[offset] == 0 && memcmp(start, start + 1, all.count - offset - 1) == 0
        }
    }

    /// Whether something that has the form of a record stands behind an offset.
    private static func hasRecord(_ bytes: [UInt8], after offset: Int) -> Bool {
        var position = (offset + 7) / 8 * 8
        // Most of a file is room for what comes: to look at each place in it takes a second.
        guard !isZero(bytes, from: position) else { return false }
        while position + 8 < bytes.count {
            defer { position += 8 }
            let lengthField = bytes.withUnsafeBytes { $0.boltInteger(at: position, as: UInt64.self) }
            let size = lengthField & 0x00FF_FFFF_FFFF_FFFF
            guard size > 4, size <= UInt64(bytes.count - position - 8) else { continue }
            let padding = (8 - size % 8) % 8
            guard lengthField >> 56 == (padding == 0 ? 0 : 0x80 | padding), bytes[position + 8] == 0x08 else {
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

    /// The record's data if its checksum is right.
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

    /// Notes what a record says; false if there is no such kind.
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
            // An entry takes the place of what a deposed leader had written there and behind.
            while let last = entries.last, last.index >= entry.index {
                entryBytes -= last.data.count
                entries.removeLast()
            }
            entryBytes += entry.data.count
            entries.append(entry)
        case EtcdLogRecord.stateType:
            let state = try EtcdHardState(decoding: data.array)
            (currentTerm, outline.committed) = (state.term, state.commit)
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

/// Who writes a log (etcdserverpb.Metadata).
private struct EtcdLogOwner: WireDecodable {
    var memberID: UInt64 = 0
    var clusterID: UInt64 = 0

    static var empty: Self { Self() }

    mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: memberID = try reader.uint64(field)
            case 2: clusterID = try reader.uint64(field)
            default: try reader.skip(field)
            }
        }
    }
}

/// A place from which the log can be read (walpb.Snapshot).
private struct EtcdLogSnapshot: WireDecodable {
    var index: UInt64 = 0

    static var empty: Self { Self() }

    mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: index = try reader.uint64(field)
            default: try reader.skip(field)
            }
        }
    }
}

/// A record of the log (walpb.Record).
struct EtcdLogRecord: WireDecodable {
    static let ownerType: Int64 = 1
    static let entryType: Int64 = 2
    static let stateType: Int64 = 3
    static let checksumType: Int64 = 4
    static let snapshotType: Int64 = 5

    var type: Int64 = 0
    var checksum: UInt32 = 0
    var data = Bytes()

    static var empty: Self { Self() }

    mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: type = try reader.int64(field)
            case 2: checksum = UInt32(truncatingIfNeeded: try reader.uint64(field))
            case 3: data = try reader.bytes(field)
            default: try reader.skip(field)
            }
        }
    }
}

/// raftpb.HardState, without the vote.
struct EtcdHardState: WireDecodable {
    var term: UInt64 = 0
    var commit: UInt64 = 0

    static var empty: Self { Self() }

    mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: term = try reader.uint64(field)
            case 3: commit = try reader.uint64(field)
            default: try reader.skip(field)
            }
        }
    }
}
