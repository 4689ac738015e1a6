// RelayedResponse.swift: takes the source's response to a relayed request apart.
// Belongs here: its header, and what the request has changed. Never here: attribution (Attribution.swift).
// Source: etcd rpc.proto.

package import Etcd

package struct RelayedResponse {
    package private(set) var header = ResponseHeader.empty
    /// Where the fields other than the header are.
    private(set) var fields: [Range<Int>] = []
    /// Whether the request has created the header's revision.
    package private(set) var hasChangedKeys: Bool
    /// The lease that it has granted or renewed; 0 for none.
    package private(set) var lease: Int64 = 0

    package init(_ message: [UInt8], to method: Method) throws(WireError) {
        hasChangedKeys = method == .put
        var reader = ProtoReader(message)
        var start = 0
        while let field = try reader.nextField() {
            switch (method, field.number) {
            case (_, 1): try reader.message(field, into: &header)
            case (.leaseGrant, 2), (.leaseKeepAlive, 2): lease = try reader.int64(field)
            default: try read(field, of: method, from: &reader)
            }
            if field.number != 1 { keep(start..<reader.offset) }
            start = reader.offset
        }
    }

    private mutating func keep(_ range: Range<Int>) {
        guard let last = fields.last, last.upperBound == range.lowerBound else {
            return fields.append(range)
        }
        fields[fields.count - 1] = last.lowerBound..<range.upperBound
    }

    private mutating func read(_ field: FieldTag, of method: Method, from reader: inout ProtoReader)
        throws(WireError)
    {
        switch (method, field.number) {
        case (.deleteRange, 2): if try reader.int64(field) > 0 { hasChangedKeys = true }
        case (.txn, 3):
            try reader.nested(field) { (reader) throws(WireError) in
                while let field = try reader.nextField() { try readOperation(field, from: &reader) }
            }
        default: try reader.skip(field)
        }
    }

    /// Reads the field of a ResponseOp: 1 is a range, 2 a put, 3 a deletion, and 4 a transaction.
    private mutating func readOperation(_ field: FieldTag, from reader: inout ProtoReader)
        throws(WireError)
    {
        if field.number == 2 { hasChangedKeys = true }
        guard field.number == 3 || field.number == 4 else { return try reader.skip(field) }
        try reader.nested(field) { (reader) throws(WireError) in
            while let inner = try reader.nextField() {
                try read(inner, of: field.number == 3 ? .deleteRange : .txn, from: &reader)
            }
        }
    }
}
