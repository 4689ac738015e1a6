// RaftMessageCodec.swift: messages of the consensus core as bytes, and back.
// Belongs here: bytes out of the buffers of connections. Never here: connections (Transport), which field says what
// (MessageFields.swift).
// The format is that of Message+Bytes.swift, and behind it: 12 the cluster's incarnation  13 whether the disk is full
// 14, 15 term and index of the last committed entry that the receiver acknowledged and then lost
// 16 the newest format that the sender accepts, minus one  17* the receipts of an entry (Receipt.swift)
//   18 the sender's memory limit in MiB  19 its free disk space in MiB, plus one

internal import Etcd
package import Raft
internal import Storage

/// What each message of the consensus core tells of its sender besides.
package struct SenderStamp: Hashable, Sendable {
    /// Of its cluster; 0 if it does not know it.
    var incarnation: UInt64 = 0
    /// Its disk has no space for what grows the store.
    var isDiskFull = false
    /// The receiver acknowledged committed entries through this one, and no longer has them; zero otherwise.
    var lostThrough = EntryID.zero
    /// The newest format to which it lets the cluster go.
    var acceptedFormat = StoreFormat.plain
    /// The receipts that it has of the entries in the message.
    var receipts: [EntryReceipts] = []
    /// Only heartbeats, votes and their responses have it.
    var capacity = MemberCapacity()
}

/// A message of the consensus core as it is sent: its fields, its entries, and the sender's stamp.
package struct RaftMessageFields: WireMessage, Hashable {
    struct EntryFields: WireMessage, Hashable {
        var term: UInt64 = 0
        var kind: UInt64 = 0
        var payload = Bytes()

        static var empty: Self { Self() }

        mutating func merge(from reader: inout ProtoReader) throws(WireError) {
            while let field = try reader.nextField() {
                switch field.number {
                case 1: term = try reader.uint64(field)
                case 2: kind = try reader.uint64(field)
                case 3: payload = try reader.bytes(field)
                default: try reader.skip(field)
                }
            }
        }

        func encode(into writer: inout ProtoWriter) {
            writer.uint64(1, term)
            writer.uint64(2, kind)
            writer.bytes(3, payload)
        }
    }

    var plain = MessageFields()
    var entries: [EntryFields] = []
    package var stamp = SenderStamp()

    static var empty: Self { Self() }

    mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: plain.kind = try reader.uint64(field)
            case 2: plain.from = try reader.uint64(field)
            case 3: plain.to = try reader.uint64(field)
            case 4: plain.term = try reader.uint64(field)
            case 5: plain.index = try reader.uint64(field)
            case 6: plain.indexTerm = try reader.uint64(field)
            case 7: plain.commit = try reader.uint64(field)
            case 8: try reader.messages(field, into: &entries)
            case 9: plain.flag = try reader.bool(field)
            case 10: plain.number = try reader.uint64(field)
            case 11: plain.round = try reader.uint64(field)
            case 12: stamp.incarnation = try reader.uint64(field)
            case 13: stamp.isDiskFull = try reader.bool(field)
            case 14:
                let term = Term(try reader.uint64(field))
                stamp.lostThrough = EntryID(term: term, index: stamp.lostThrough.index)
            case 15:
                let index = LogIndex(try reader.uint64(field))
                stamp.lostThrough = EntryID(term: stamp.lostThrough.term, index: index)
            case 16:
                let version = UInt8(min(try reader.uint64(field), 254)) + 1
                stamp.acceptedFormat = StoreFormat(version: version)
            case 17: try reader.messages(field, into: &stamp.receipts)
            case 18: stamp.capacity.memoryMebibytes = UInt32(clamping: try reader.uint64(field))
            case 19: stamp.capacity.diskMebibytes = UInt32(clamping: try reader.uint64(field))
            default: try reader.skip(field)
            }
        }
    }

    func encode(into writer: inout ProtoWriter) {
        writer.uint64(1, plain.kind)
        writer.uint64(2, plain.from)
        writer.uint64(3, plain.to)
        writer.uint64(4, plain.term)
        writer.uint64(5, plain.index)
        writer.uint64(6, plain.indexTerm)
        writer.uint64(7, plain.commit)
        for entry in entries { writer.message(8, entry) }
        writer.bool(9, plain.flag)
        writer.uint64(10, plain.number)
        writer.uint64(11, plain.round)
        writer.uint64(12, stamp.incarnation)
        writer.bool(13, stamp.isDiskFull)
        writer.uint64(14, stamp.lostThrough.term.rawValue)
        writer.uint64(15, stamp.lostThrough.index.rawValue)
        writer.uint64(16, UInt64(stamp.acceptedFormat.version - 1))
        for receipts in stamp.receipts { writer.message(17, receipts) }
        writer.uint64(18, UInt64(stamp.capacity.memoryMebibytes))
        writer.uint64(19, UInt64(stamp.capacity.diskMebibytes))
    }
}

extension RaftMessageFields {
    /// The fields of a message.
    package init(_ message: Message, stamp: SenderStamp) {
        self.stamp = stamp
        plain = MessageFields(message)
        guard case .append(_, let entries, _) = message.body else { return }
        self.entries = entries.map {
            EntryFields(
                term: $0.id.term.rawValue, kind: UInt64($0.kind.rawValue),
                payload: Bytes($0.payload))
        }
    }

    /// The message; nil if it is of a kind this version does not know, or can't be an honest member's.
    package var message: Message? {
        plain.message(entryCount: entries.count) { index in
            let entry = entries[index]
            return plain.entry(
                at: index, term: entry.term, kind: entry.kind, payload: entry.payload.array)
        }
    }
}
