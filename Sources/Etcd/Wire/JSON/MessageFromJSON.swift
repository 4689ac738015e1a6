// MessageFromJSON.swift: converts JSON to the protobuf wire format.
// Belongs here: the JSON mapping. Never here: the grammar (JSONReader.swift), choosing the type (Server/Gateway).
// Source: protobuf's JSON mapping. As in etcd, unknown fields and unknown enum names are ignored.

/// Converts the JSON messages in one body, in order.
package struct MessageFromJSON {
    private let table: DescriptorTable
    private var reader: JSONReader
    private var wire = DeferredLengths()
    private var itemsLeft = WireLimits.repeatedMessagesMax

    package init(_ body: [UInt8], table: DescriptorTable = .etcd) {
        self.table = table
        reader = JSONReader(body)
    }

    /// Converts a body that holds a single message; an empty body yields the empty message.
    package static func single(_ body: [UInt8], _ message: Int) throws(JSONError) -> [UInt8] {
        var source = MessageFromJSON(body)
        guard let bytes = try source.next(message) else { return [] }
        guard source.reader.isAtEnd else { throw .trailing(offset: source.reader.offset) }
        return bytes
    }

    /// Converts the next message; returns nil at the end of the body.
    package mutating func next(_ message: Int) throws(JSONError) -> [UInt8]? {
        guard !reader.isAtEnd else { return nil }
        itemsLeft = WireLimits.repeatedMessagesMax
        try object(table.messages[message], depth: 0)
        return wire.take()
    }

    private mutating func object(
        _ message: MessageDescriptor, depth: Int
    ) throws(JSONError) {
        guard depth <= WireLimits.messageDepthMax else { throw .tooDeep(offset: reader.offset) }
        var seen = [Bool](repeating: false, count: message.fields.count)
        var seenOneofs: [String] = []
        try reader.open("{")
        var isFirst = true
        while try reader.hasNext("}", isFirst: isFirst) {
            isFirst = false
            _ = try reader.peek()
            let start = reader.offset
            let name = try reader.text()
            try reader.expect(":")
            guard let index = message.fieldIndexes[name] else {
                try reader.skipValue()
                continue
            }
            let field = message.fields[index]
            guard !seen[index] else { throw .duplicate(offset: start, field: name) }
            seen[index] = true
            if reader.take(word: "null") { continue }
            if let oneof = field.oneof {
                guard !seenOneofs.contains(oneof) else {
                    throw .oneofSetTwice(offset: start, field: name)
                }
                seenOneofs.append(oneof)
            }
            guard field.isRepeated else {
                try value(field, depth: depth)
                continue
            }
            try list(field, depth: depth)
        }
    }

    private mutating func list(_ field: FieldDescriptor, depth: Int) throws(JSONError) {
        try reader.open("[")
        var isFirst = true
        while try reader.hasNext("]", isFirst: isFirst) {
            isFirst = false
            guard itemsLeft > 0 else { throw .tooManyItems }
            itemsLeft -= 1
            try value(field, depth: depth)
        }
    }

    private mutating func value(_ field: FieldDescriptor, depth: Int) throws(JSONError) {
        _ = try reader.peek()
        let start = reader.offset
        // Elements of repeated fields and members of a oneof are written even when they are 0 or empty.
        let keepsDefault = field.isRepeated || field.oneof != nil
        switch field.type {
        case .message(let index):
            wire.open(field.number)
            try object(table.messages[index], depth: depth + 1)
            wire.close()
        case .bytes:
            guard let bytes = Base64.decode(try rawText(field)) else {
                throw badValue(field, start)
            }
            if keepsDefault || !bytes.isEmpty { wire.bytes(field.number, bytes) }
        case .string:
            let text = try rawText(field)
            guard String(validating: text, as: UTF8.self) != nil else {
                throw .badText(offset: start)
            }
            if keepsDefault || !text.isEmpty { wire.bytes(field.number, text) }
        case .bool:
            let isTrue = reader.take(word: "true")
            guard isTrue || reader.take(word: "false") else { throw badValue(field, start) }
            if keepsDefault || isTrue { wire.varint(field.number, isTrue ? 1 : 0) }
        case .int32, .int64, .uint32, .uint64, .enumeration:
            let number: UInt64
            if case .enumeration(let index) = field.type, try reader.peek() == UInt8(ascii: "\"") {
                let name = String(decoding: try reader.rawText(), as: UTF8.self)
                guard let known = table.enums[index].names.firstIndex(of: name) else { return }
                number = UInt64(known)
            } else {
                guard let given = try self.number(field) else { throw badValue(field, start) }
                number = given
            }
            if keepsDefault || number != 0 { wire.varint(field.number, number) }
        }
    }

    private func badValue(_ field: FieldDescriptor, _ offset: Int) -> JSONError {
        .badValue(offset: offset, type: field.type.name, field: field.name)
    }

    private mutating func rawText(_ field: FieldDescriptor) throws(JSONError) -> [UInt8] {
        guard try reader.peek() == UInt8(ascii: "\"") else { throw badValue(field, reader.offset) }
        return try reader.rawText()
    }

    /// Reads a bare or quoted integer; returns nil if it is invalid or out of range for the field.
    private mutating func number(_ field: FieldDescriptor) throws(JSONError) -> UInt64? {
        let digits: ArraySlice<UInt8>
        if try reader.peek() == UInt8(ascii: "\"") {
            digits = try reader.rawText()[...]
        } else {
            guard let first = reader.nextByte,
                first == UInt8(ascii: "-") || (48...57).contains(first)
            else { throw badValue(field, reader.offset) }
            digits = try reader.number()
        }
        guard let number = JSONNumber(digits) else { return nil }
        switch field.type {
        case .int64: return number.int64.map { UInt64(bitPattern: $0) }
        case .uint64: return number.uint64
        case .uint32: return number.uint64.flatMap { UInt32(exactly: $0) }.map { UInt64($0) }
        default:
            // Protobuf requires negative int32 values to be sign-extended.
            return number.int64.flatMap { Int32(exactly: $0) }
                .map { UInt64(bitPattern: Int64($0)) }
        }
    }
}

extension DeferredLengths {
    fileprivate mutating func varint(_ field: Int, _ value: UInt64) {
        content.uint64(field, value, keepsDefault: true)
    }

    fileprivate mutating func bytes(_ field: Int, _ bytes: [UInt8]) {
        bytes.withUnsafeBytes { content.bytes(field, $0, keepsDefault: true) }
    }
}
