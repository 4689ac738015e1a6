// QueryJob.swift: everything that a query needs besides pages, and its encoding for a worker.
// Belongs here: the fields. Never here: framing (WorkerProtocol.swift).

internal import Etcd

struct QueryJob {
    var sql = ""
    /// The number of pages in the pinned state.
    var pageCount: UInt32 = 0
    var memoryBytesMax = Query.memoryBytesMax
    var statistics = MemberStatistics()
}

// `FieldMessage` has no maps, and would omit a `seconds` of 0, which then decodes as the default of 1.
extension QueryJob {
    func encoded() -> [UInt8] {
        var writer = ProtoWriter()
        writer.string(1, sql)
        writer.uint64(2, UInt64(pageCount))
        writer.int64(3, Int64(memoryBytesMax))
        writer.int64(4, statistics.revision)
        writer.uint64(5, statistics.seconds.bitPattern, keepsDefault: true)
        for (client, counts) in statistics.clients {
            let open = writer.openMessage(6)
            for index in counts.indices { writer.int64(index + 1, counts[index]) }
            writer.string(5, client.address)
            writer.string(6, client.user)
            writer.close(open)
        }
        return writer.take()
    }

    init(decoding bytes: [UInt8]) throws(WireError) {
        self.init()
        var reader = ProtoReader(bytes)
        while let field = try reader.nextField() {
            switch field.number {
            case 1: sql = try reader.string(field)
            case 2: pageCount = UInt32(truncatingIfNeeded: try reader.uint64(field))
            case 3: memoryBytesMax = Int(try reader.int64(field))
            case 4: statistics.revision = try reader.int64(field)
            case 5: statistics.seconds = Double(bitPattern: try reader.uint64(field))
            case 6:
                try reader.nested(field) { (reader) throws(WireError) in try addClient(&reader) }
            default: try reader.skip(field)
            }
        }
    }

    private mutating func addClient(_ reader: inout ProtoReader) throws(WireError) {
        var address = ""
        var user = ""
        var counts = MemberStatistics.Counts.zero
        while let field = try reader.nextField() {
            switch field.number {
            case 1...4: counts[Int(field.number) - 1] = try reader.int64(field)
            case 5: address = try reader.string(field)
            case 6: user = try reader.string(field)
            default: try reader.skip(field)
            }
        }
        statistics.clients[MemberStatistics.Client(address: address, user: user)] = counts
    }
}
