// QueryMessages.swift: a SQL query to one member, and its result rows.
// Belongs here: fields and their numbers. Never here: what SQL may read (Query/).
// Source: Martlet's own; etcd has no such service. Text is sent as bytes, because keys need not be UTF-8.

package struct QueryRequest: FieldMessage, Hashable {
    /// A single SQL statement.
    package var sql = ""
    /// True for a serializable read of the member's local state; false for a linearizable read.
    package var isLocal = false

    package static var empty: Self { Self() }

    package mutating func visit<Fields: FieldVisitor>(_ fields: inout Fields) throws(Fields.Failure)
    {
        try fields.field(1, &sql)
        try fields.field(2, &isLocal)
    }
}

package enum QueryValue: Hashable, Sendable {
    case null
    case integer(Int64)
    case real(Double)
    /// SQLite's TEXT type; the bytes need not be UTF-8.
    case text(Bytes)
    case blob(Bytes)
}

/// One message of the response stream; it holds only whole rows, and the first message has the column names.
package struct QueryPart: WireDecodable, Hashable {
    /// Field numbers; each value is encoded under the field number of its type.
    package enum Field {
        package static let column = 1
        package static let null = 2
        package static let integer = 3
        package static let real = 4
        package static let text = 5
        package static let blob = 6
    }

    package var columns: [String] = []
    /// The values of all rows, in row-major order.
    package var values: [QueryValue] = []

    package static var empty: Self { Self() }

    // `FieldMessage` would lose the order of values with different field numbers.
    package mutating func merge(from reader: inout ProtoReader) throws(WireError) {
        while let field = try reader.nextField() {
            switch Int(field.number) {
            case Field.column: columns.append(try reader.string(field))
            case Field.null:
                try reader.skip(field)
                values.append(.null)
            case Field.integer: values.append(.integer(try reader.int64(field)))
            case Field.real: values.append(.real(Double(bitPattern: try reader.uint64(field))))
            case Field.text: values.append(.text(try reader.bytes(field)))
            case Field.blob: values.append(.blob(try reader.bytes(field)))
            default: try reader.skip(field)
            }
        }
    }
}
