// MessageToJSON.swift: converts the protobuf wire format to JSON.
// Belongs here: protobuf's JSON mapping. Never here: the envelope around a message (Server/Gateway).
// Source: protobuf's JSON mapping with etcd's options: proto names, no fields that are 0 or empty.
// Input may arrive in chunks, so a long list is converted as it is read and is never held in memory as a whole.

internal import Formatting

/// Converts one message incrementally; the elements of a repeated field must be adjacent, as Martlet writes them.
package struct MessageToJSON {
    private let table: DescriptorTable
    private let message: MessageDescriptor
    private var object: OpenObject
    private var json = JSONWriter()
    private var hasBegun = false
    /// The bytes received so far of an incomplete field.
    private var pending: [UInt8] = []

    package init(_ message: Int, table: DescriptorTable = .etcd) {
        self.table = table
        self.message = table.messages[message]
        object = OpenObject(fieldCount: self.message.fields.count)
    }

    /// Converts a whole message at once.
    package static func convert(
        _ bytes: [UInt8], _ message: Int, into text: inout [UInt8]
    ) throws(WireError) {
        var writer = MessageToJSON(message)
        try writer.add(bytes, to: &text)
        try writer.finish(&text)
    }

    /// Consumes the next chunk and writes the fields that are now complete.
    package mutating func add(_ bytes: [UInt8], to text: inout [UInt8]) throws(WireError) {
        // The writer borrows the caller's buffer, so that the output is not copied.
        swap(&json.bytes, &text)
        defer { swap(&json.bytes, &text) }
        if !hasBegun { json.beginObject() }
        hasBegun = true
        if pending.isEmpty { pending = bytes } else { pending += bytes }
        var end = 0
        while let next = Self.fieldEnd(pending, from: end) { end = next }
        let complete = end == pending.count ? pending : Array(pending[..<end])
        pending.removeFirst(end)
        var reader = ProtoReader(complete)
        try write(&reader, message, &object, &json)
    }

    package mutating func finish(_ text: inout [UInt8]) throws(WireError) {
        guard pending.isEmpty else { throw .truncated(offset: 0) }
        object.close(&json)
        text += json.bytes
        json.bytes = []
    }

    /// Returns the end offset of the field at `start`, or nil if the field is incomplete.
    private static func fieldEnd(_ bytes: [UInt8], from start: Int) -> Int? {
        guard let tag = varint(bytes, from: start) else { return nil }
        switch tag.value & 7 {
        case 0: return varint(bytes, from: tag.end)?.end
        case 1: return tag.end + 8 <= bytes.count ? tag.end + 8 : nil
        case 5: return tag.end + 4 <= bytes.count ? tag.end + 4 : nil
        case 2:
            guard let length = varint(bytes, from: tag.end) else { return nil }
            let remaining = bytes.count - length.end
            return length.value <= UInt64(remaining) ? length.end + Int(length.value) : nil
        // Invalid wire type: pass all remaining bytes to `ProtoReader`, which reports the error.
        default: return bytes.count > start ? bytes.count : nil
        }
    }

    private static func varint(_ bytes: [UInt8], from start: Int) -> (value: UInt64, end: Int)? {
        var value: UInt64 = 0
        for index in 0..<WireLimits.varintBytesMax {
            guard start + index < bytes.count else { return nil }
            let byte = bytes[start + index]
            value |= UInt64(byte & 0x7f) << UInt64(7 * index)
            if byte < 0x80 { return (value, start + index + 1) }
        }
        // The varint is too long: return an invalid wire type, so that `ProtoReader` reports the error.
        return (7, start + WireLimits.varintBytesMax)
    }

    private func write(
        _ reader: inout ProtoReader, _ message: MessageDescriptor, _ object: inout OpenObject,
        _ json: inout JSONWriter
    ) throws(WireError) {
        while let tag = try reader.nextField() {
            guard let index = message.fieldIndex(number: tag.number) else {
                try reader.skip(tag)
                continue
            }
            let field = message.fields[index]
            guard field.isRepeated, field.type.wireType == .varint else {
                try write(&reader, tag, field, index, &object, &json)
                continue
            }
            var numbers: [Int32] = []
            try reader.int32s(tag, into: &numbers)
            for number in numbers {
                try object.begin(field, index, &json)
                scalar(UInt64(bitPattern: Int64(number)), field, &json)
            }
        }
    }

    private func write(
        _ reader: inout ProtoReader, _ tag: FieldTag, _ field: FieldDescriptor, _ index: Int,
        _ object: inout OpenObject, _ json: inout JSONWriter
    ) throws(WireError) {
        let keepsDefault = field.isRepeated || field.oneof != nil
        switch field.type {
        case .message(let inner):
            try object.begin(field, index, &json)
            let descriptor = table.messages[inner]
            var child = OpenObject(fieldCount: descriptor.fields.count)
            json.beginObject()
            try reader.nested(tag) { (reader) throws(WireError) in
                try write(&reader, descriptor, &child, &json)
            }
            child.close(&json)
        case .bytes:
            let bytes = try reader.bytes(tag)
            guard keepsDefault || !bytes.isEmpty else { return }
            try object.begin(field, index, &json)
            json.plainString { text in bytes.withUnsafeBytes { Base64.encode($0, into: &text) } }
        case .string:
            let string = try reader.string(tag)
            guard keepsDefault || !string.isEmpty else { return }
            try object.begin(field, index, &json)
            json.string(string)
        case .bool, .int32, .int64, .uint32, .uint64, .enumeration:
            let number = try reader.uint64(tag)
            guard keepsDefault || number != 0 else { return }
            try object.begin(field, index, &json)
            scalar(number, field, &json)
        }
    }

    private func scalar(_ number: UInt64, _ field: FieldDescriptor, _ json: inout JSONWriter) {
        switch field.type {
        case .bool: json.literal(number == 0 ? "false" : "true")
        case .int64: json.plainString { $0 += "\(Int64(bitPattern: number))".utf8 }
        case .uint64: json.plainString { $0 += "\(number)".utf8 }
        case .uint32: json.literal("\(UInt32(truncatingIfNeeded: number))")
        case .enumeration(let index):
            let value = Int32(truncatingIfNeeded: number)
            let names = table.enums[index].names
            guard names.indices.contains(Int(value)) else {
                return json.literal("\(value)")
            }
            json.string(names[Int(value)])
        default: json.literal("\(Int32(truncatingIfNeeded: number))")
        }
    }
}

/// The state of a JSON object that is being written.
private struct OpenObject {
    private var seen: [Bool]
    /// The index of the repeated field whose array is still open.
    private var openList: Int?

    package init(fieldCount: Int) {
        seen = Array(repeating: false, count: fieldCount)
    }

    /// Writes the field name and opening bracket that precede a value, as needed.
    package mutating func begin(
        _ field: FieldDescriptor, _ index: Int, _ json: inout JSONWriter
    ) throws(WireError) {
        if openList == index { return }
        guard !seen[index] else { throw .outOfOrder(field: UInt32(field.number)) }
        seen[index] = true
        if openList != nil { json.endArray() }
        openList = field.isRepeated ? index : nil
        json.key(field.name)
        if field.isRepeated { json.beginArray() }
    }

    package mutating func close(_ json: inout JSONWriter) {
        if openList != nil { json.endArray() }
        json.endObject()
    }
}
