// RaftMessageCodec.swift: the wire encoding of Raft messages.
// Belongs here: encoding, and decoding from connection buffers. Never here: connections (Transport), the meaning of the
// fields (MessageFields.swift).
// The protobuf fields are those of Message+Bytes.swift, followed by the sender's stamp:
//   12 the cluster's incarnation  13 whether the disk is full  14, 15 term and index of `lostThrough`
//   16 the newest store format that the sender accepts, minus one  17* the receipts of an entry (Receipt.swift)
//   18 the sender's memory limit in MiB  19 its free disk space in MiB, plus one  20 whether it has a long read
//   21 its leader priority  22 whether it is unfit to lead  23 whether a leadership transfer is routine
//   24 the number of voters to which it has no connection  25 whether a fault causes the transfer  26 its voting policy

internal import Etcd
package import Raft
internal import Storage

/// Metadata that the sender attaches to each Raft message.
package struct SenderStamp: Hashable, Sendable {
    /// The incarnation of the sender's cluster; 0 if unknown.
    var incarnation: UInt64 = 0
    /// Whether the sender's disk has no space for writes that grow the store.
    var isDiskFull = false
    /// The last committed entry that the receiver acknowledged and then lost; zero if it lost none.
    var lostThrough = EntryID.zero
    /// The newest store format that the sender allows the cluster to use.
    var acceptedFormat = StoreFormat.plain
    /// For each entry in the message, the forwarded requests that the entry holds and their responses.
    var receipts: [EntryReceipts] = []
    /// The sender's memory limit and free disk space; set only on heartbeats, vote requests and their responses.
    var capacity = MemberCapacity()
    /// Whether the sender has a long read that bulk work would endanger (`ReaderPrecedence`).
    var hasLongReader = false
    /// Set only on responses to heartbeats and votes; a new leader sends its first heartbeat an interval later.
    var candidacy = Candidacy()
    /// Set only on a request to take over.
    var transferCause = TransferCause.request
}

/// A Raft message as it is sent: its fields, its entries, and the sender's stamp.
package struct RaftMessageFields: WireMessage, Hashable {
    struct EntryFields: WireMessage, Hashable {
        var term: UInt64 = 0
        var kind: UInt64 = 0
        var payload = Bytes()

        static var empty: Self { Self() }
        var bytesExpected: Int { payload.count + 16 }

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

    package var bytesExpected: Int {
        let entryBytes = entries.reduce(0) { $0 + $1.bytesExpected }
        return stamp.receipts.reduce(entryBytes) { $0 + $1.bytesExpected }
    }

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
            case 20: stamp.hasLongReader = try reader.bool(field)
            case 21: stamp.candidacy.priority = try reader.int32(field)
            case 22: stamp.candidacy.isUnfit = try reader.bool(field)
            case 23: if try reader.bool(field) { stamp.transferCause = .routine }
            case 24: stamp.candidacy.unreachedCount = UInt8(clamping: try reader.uint64(field))
            case 25: if try reader.bool(field) { stamp.transferCause = .fault }
            case 26:
                stamp.candidacy.voting = VotingPolicy(rawValue: try reader.uint64(field)) ?? .fixed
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
        writer.bool(20, stamp.hasLongReader)
        writer.int32(21, stamp.candidacy.priority)
        writer.bool(22, stamp.candidacy.isUnfit)
        writer.bool(23, stamp.transferCause == .routine)
        writer.uint64(24, UInt64(stamp.candidacy.unreachedCount))
        writer.bool(25, stamp.transferCause == .fault)
        writer.uint64(26, stamp.candidacy.voting.rawValue)
    }
}

extension RaftMessageFields {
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

    /// The decoded message; nil if its kind is unknown to this release or its fields are invalid.
    package var message: Message? {
        plain.message(entryCount: entries.count) { index in
            let entry = entries[index]
            return plain.entry(
                at: index, term: entry.term, kind: entry.kind, payload: entry.payload.array)
        }
    }
}
