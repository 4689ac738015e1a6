// Receipt.swift: which forwarded requests a log entry holds, with their responses.
// Belongs here: the values and their bytes. Never here: how long they are kept (ReceiptTable.swift), what a follower
// concludes from them (Forwarder.swift).
// Source: Replication.md, "Exactly-once forwarding".
//
//   entry's receipts: 1 term  2 index  3 list    list: 1 receipt*
//   receipt: 1 member  2 sequence  3 response  4 whether the response was omitted

internal import Etcd
internal import Raft

/// Tells a member that a log entry holds the changes of a request that it forwarded, in case the response gets lost.
struct Receipt: WireMessage, Hashable {
    /// The member that forwarded the request; `sequence` is that member's number for the request.
    var member: UInt64 = 0
    var sequence: UInt64 = 0
    var response = Bytes()
    /// Whether the response was too large to be replicated.
    var omitsResponse = false

    static var empty: Self { Self() }

    mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: member = try reader.uint64(field)
            case 2: sequence = try reader.uint64(field)
            case 3: response = try reader.bytes(field)
            case 4: omitsResponse = try reader.bool(field)
            default: try reader.skip(field)
            }
        }
    }

    func encode(into writer: inout ProtoWriter) {
        writer.uint64(1, member)
        writer.uint64(2, sequence)
        writer.bytes(3, response)
        writer.bool(4, omitsResponse)
    }
}

/// All receipts of one entry; an empty list proves that the entry holds no changes of a forwarded request.
struct EntryReceipts: WireMessage, Hashable {
    var entry = EntryID.zero
    /// An encoded list of `Receipt`; a member decodes it only while it awaits responses to forwarded requests.
    var list: [UInt8] = []

    static var empty: Self { Self() }
    var bytesExpected: Int { list.count + 24 }

    mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch field.number {
            case 1: entry = EntryID(term: Term(try reader.uint64(field)), index: entry.index)
            case 2: entry = EntryID(term: entry.term, index: LogIndex(try reader.uint64(field)))
            // A copy, because a slice would keep the whole message in memory.
            case 3: list = try reader.bytes(field).array
            default: try reader.skip(field)
            }
        }
    }

    func encode(into writer: inout ProtoWriter) {
        writer.uint64(1, entry.term.rawValue)
        writer.uint64(2, entry.index.rawValue)
        writer.bytes(3, Bytes(list))
    }
}

extension EntryReceipts {
    init(of entry: EntryID, responses: [ProposedBatch.Response]) {
        var writer = ProtoWriter()
        var bytesLeft = ReplicaLimits.receiptBytesPerEntryMax
        for pending in responses where pending.mayHaveChangedState {
            guard case .member(let member, let sequence) = pending.origin,
                case .outcome(.message(let response)) = pending.content
            else { continue }
            let fits = response.count <= bytesLeft
            if fits { bytesLeft -= response.count }
            writer.message(
                1,
                Receipt(
                    member: member.rawValue, sequence: sequence,
                    response: Bytes(fits ? response : []), omitsResponse: !fits))
        }
        self.init(entry: entry, list: writer.take())
    }

    /// The receipts of one member's requests; nil if the list is malformed.
    func receipts(of member: MemberID) -> [Receipt]? {
        do throws(WireError) {
            var reader = ProtoReader(list)
            var found: [Receipt] = []
            while let field = try reader.nextField() {
                // A receipt is encoded with its member first, so other members' receipts are skipped after that field.
                var ahead = reader
                var isSkipped = field.number != 1
                if !isSkipped {
                    try ahead.nested(field) { (receipt) throws(WireError) in
                        guard let first = try receipt.nextField(), first.number == 1 else { return }
                        isSkipped = try receipt.uint64(first) != member.rawValue
                    }
                }
                try isSkipped ? reader.skip(field) : reader.messages(field, into: &found)
            }
            return found.filter { $0.member == member.rawValue }
        } catch {
            return nil
        }
    }
}
