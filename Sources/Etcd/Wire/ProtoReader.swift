// ProtoReader.swift: reads protobuf fields from the bytes of one message.
// Belongs here: the wire format and its bounds. Never here: field numbers of messages.
// Source: protobuf encoding, proto3. Invariants: offset <= end <= storage.count, at every return.

package struct FieldTag: Equatable, Sendable {
    package let number: UInt32
    package let wireType: WireType
}

/// How a field's value is laid out; groups are not part of proto3.
package enum WireType: UInt8, Sendable {
    case varint = 0
    case fixed64 = 1
    case lengthDelimited = 2
    case fixed32 = 5
}

/// A bounds-checked cursor over an encoded message; after an error, discard the reader and the message.
package struct ProtoReader: Sendable {
    private let storage: [UInt8]
    package private(set) var offset = 0
    /// The end offset of the innermost open message.
    private var end: Int
    private var depth = 0
    private var itemsLeft = WireLimits.repeatedMessagesMax
    /// The tag that has been read but whose value has not; used by FieldVisitor.swift.
    package var pending: FieldTag?

    package init(_ bytes: [UInt8]) {
        precondition(bytes.count <= WireLimits.messageBytesMax, "message of \(bytes.count) bytes")
        storage = bytes
        end = bytes.count
    }

    /// The next field's tag, or nil at the end of the innermost open message.
    @inline(__always)
    package mutating func nextField() throws(WireError) -> FieldTag? {
        guard offset < end else { return nil }
        let start = offset
        let tag = try varint()
        let number = tag >> 3
        guard number >= 1, number <= WireLimits.fieldNumberMax else {
            throw .badFieldNumber(offset: start)
        }
        let type = UInt8(truncatingIfNeeded: tag & 7)
        guard let wireType = WireType(rawValue: type) else {
            throw .badWireType(offset: start, wireType: type)
        }
        return FieldTag(number: UInt32(truncatingIfNeeded: number), wireType: wireType)
    }

    /// Skips the value of an unknown field.
    package mutating func skip(_ field: FieldTag) throws(WireError) {
        switch field.wireType {
        case .varint: _ = try varint()
        case .fixed64: try advance(8)
        case .lengthDelimited: _ = try lengthDelimitedRange()
        case .fixed32: try advance(4)
        }
    }

    @inline(__always)
    package mutating func uint64(_ field: FieldTag) throws(WireError) -> UInt64 {
        try expect(.varint, field)
        return try varint()
    }

    @inline(__always)
    package mutating func int64(_ field: FieldTag) throws(WireError) -> Int64 {
        Int64(bitPattern: try uint64(field))
    }

    /// Reads an int32 or enum value, truncating to the low 32 bits as all protobuf decoders do.
    @inline(__always)
    package mutating func int32(_ field: FieldTag) throws(WireError) -> Int32 {
        Int32(truncatingIfNeeded: try uint64(field))
    }

    @inline(__always)
    package mutating func bool(_ field: FieldTag) throws(WireError) -> Bool {
        try uint64(field) != 0
    }

    @inline(__always)
    package mutating func bytes(_ field: FieldTag) throws(WireError) -> Bytes {
        try expect(.lengthDelimited, field)
        let range = try lengthDelimitedRange()
        return Bytes(storage: storage, range: range)
    }

    package mutating func string(_ field: FieldTag) throws(WireError) -> String {
        try expect(.lengthDelimited, field)
        let range = try lengthDelimitedRange()
        guard let text = String(validating: storage[range], as: UTF8.self) else {
            throw .badUTF8(field: field.number)
        }
        return text
    }

    /// Appends the values of a repeated int32 or enum field, in packed or unpacked encoding.
    package mutating func int32s(_ field: FieldTag, into list: inout [Int32]) throws(WireError) {
        guard field.wireType == .lengthDelimited else {
            list.append(try int32(field))
            return
        }
        let range = try lengthDelimitedRange()
        let outerEnd = end
        offset = range.lowerBound
        end = range.upperBound
        while offset < end {
            list.append(Int32(truncatingIfNeeded: try varint()))
        }
        end = outerEnd
    }

    /// Merges an embedded message into `message`.
    @inline(__always)
    package mutating func message<Message: WireDecodable>(
        _ field: FieldTag, into message: inout Message
    ) throws(WireError) {
        try nested(field) { (reader) throws(WireError) in try message.merge(from: &reader) }
    }

    /// Calls `body` with the reader restricted to an embedded message.
    @inline(__always)
    package mutating func nested(
        _ field: FieldTag, _ body: (inout ProtoReader) throws(WireError) -> Void
    ) throws(WireError) {
        try expect(.lengthDelimited, field)
        let range = try lengthDelimitedRange()
        guard depth < WireLimits.messageDepthMax else { throw .tooDeep(offset: range.lowerBound) }
        let outerEnd = end
        depth += 1
        offset = range.lowerBound
        end = range.upperBound
        try body(&self)
        end = outerEnd
        depth -= 1
    }

    /// Decodes one element of a repeated message field and appends it to `list`.
    package mutating func messages<Message: WireDecodable>(
        _ field: FieldTag, into list: inout [Message]
    ) throws(WireError) {
        guard itemsLeft > 0 else { throw .tooManyItems }
        itemsLeft -= 1
        var item = Message.empty
        try message(field, into: &item)
        list.append(consume item)
    }

    @inline(__always)
    private func expect(_ wireType: WireType, _ field: FieldTag) throws(WireError) {
        guard field.wireType == wireType else {
            throw .wrongWireType(field: field.number, wireType: field.wireType.rawValue)
        }
    }

    private mutating func advance(_ count: Int) throws(WireError) {
        guard count <= end - offset else { throw .truncated(offset: offset) }
        offset += count
    }

    /// Reads a length prefix, skips the payload and returns the payload's range.
    @inline(__always)
    private mutating func lengthDelimitedRange() throws(WireError) -> Range<Int> {
        let start = offset
        let length = try varint()
        guard length <= UInt64(end - offset) else {
            throw .badLength(offset: start, length: length)
        }
        let first = offset
        offset += Int(length)
        return first..<offset
    }

    @inline(__always)
    private mutating func varint() throws(WireError) -> UInt64 {
        guard offset < end else { throw .truncated(offset: offset) }
        let first = storage[offset]
        offset += 1
        if first < 0x80 { return UInt64(first) }
        return try longVarint(first: first)
    }

    private mutating func longVarint(first: UInt8) throws(WireError) -> UInt64 {
        let start = offset - 1
        var value = UInt64(first & 0x7f)
        for index in 1..<WireLimits.varintBytesMax {
            guard offset < end else { throw .truncated(offset: offset) }
            let byte = storage[offset]
            offset += 1
            // The tenth byte may hold only bit 63; any other bit, including the continuation bit, is an overflow.
            if index == WireLimits.varintBytesMax - 1, byte > 1 {
                throw .varintOverflow(offset: start)
            }
            value |= UInt64(byte & 0x7f) << UInt64(7 * index)
            if byte < 0x80 { return value }
        }
        throw .varintOverflow(offset: start)
    }
}
