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
        if !hasBegun {
            hasBegun = true
            text.append(UInt8(ascii: "{"))
        }
        if pending.isEmpty { pending = bytes } else { pending += bytes }
        var end = 0
        while let next = Self.fieldEnd(pending, from: end) { end = next }
        let complete = end == pending.count ? pending : Array(pending[..<end])
        pending.removeFirst(end)
        var reader = ProtoReader(complete)
        try write(&reader, message, &object, &text)
    }

    package mutating func finish(_ text: inout [UInt8]) throws(WireError) {
        guard pending.isEmpty else { throw .truncated(offset: 0) }
        object.close(&text)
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
        _ text: inout [UInt8]
    ) throws(WireError) {
        while let tag = try reader.nextField() {
            guard let index = message.fieldIndex(number: tag.number) else {
                try reader.skip(tag)
                continue
            }
            let field = message.fields[index]
            guard field.isRepeated, field.type.wireType == .varint else {
                try write(&reader, tag, field, index, &object, &text)
                continue
            }
            var numbers: [Int32] = []
            try reader.int32s(tag, into: &numbers)
            for number in numbers {
                try object.begin(field, index, &text)
                scalar(UInt64(bitPattern: Int64(number)), field, &text)
            }
        }
    }

    private func write(
        _ reader: inout ProtoReader, _ tag: FieldTag, _ field: FieldDescriptor, _ index: Int,
        _ object: inout OpenObject, _ text: inout [UInt8]
    ) throws(WireError) {
        let keepsDefault = field.isRepeated || field.oneof != nil
        switch field.type {
        case .message(let inner):
            try object.begin(field, index, &text)
            let descriptor = table.messages[inner]
            var child = OpenObject(fieldCount: descriptor.fields.count)
            text.append(UInt8(ascii: "{"))
            try reader.nested(tag) { (reader) throws(WireError) in
                try write(&reader, descriptor, &child, &text)
            }
            child.close(&text)
        case .bytes:
            let bytes = try reader.bytes(tag)
            guard keepsDefault || !bytes.isEmpty else { return }
            try object.begin(field, index, &text)
            text.append(UInt8(ascii: "\""))
            bytes.withUnsafeBytes { Base64.encode($0, into: &text) }
            text.append(UInt8(ascii: "\""))
        case .string:
            let string = try reader.string(tag)
            guard keepsDefault || !string.isEmpty else { return }
            try object.begin(field, index, &text)
            JSONText.append(string, to: &text)
        case .bool, .int32, .int64, .uint32, .uint64, .enumeration:
            let number = try reader.uint64(tag)
            guard keepsDefault || number != 0 else { return }
            try object.begin(field, index, &text)
            scalar(number, field, &text)
        }
    }

    private func scalar(_ number: UInt64, _ field: FieldDescriptor, _ text: inout [UInt8]) {
        switch field.type {
        case .bool: text.append(contentsOf: (number == 0 ? "false" : "true").utf8)
        case .int64: text.append(contentsOf: "\"\(Int64(bitPattern: number))\"".utf8)
        case .uint64: text.append(contentsOf: "\"\(number)\"".utf8)
        case .uint32: text.append(contentsOf: "\(UInt32(truncatingIfNeeded: number))".utf8)
        case .enumeration(let index):
            let value = Int32(truncatingIfNeeded: number)
            let names = table.enums[index].names
            guard names.indices.contains(Int(value)) else {
                return text.append(contentsOf: "\(value)".utf8)
            }
            JSONText.append(names[Int(value)], to: &text)
        default: text.append(contentsOf: "\(Int32(truncatingIfNeeded: number))".utf8)
        }
    }
}

/// The state of a JSON object that is being written.
private struct OpenObject {
    private var seen: [Bool]
    /// The index of the repeated field whose array is still open.
    private var openList: Int?
    private var isEmpty = true

    package init(fieldCount: Int) {
        seen = Array(repeating: false, count: fieldCount)
    }

    /// Writes the separator, field name and opening bracket that precede a value, as needed.
    package mutating func begin(
        _ field: FieldDescriptor, _ index: Int, _ text: inout [UInt8]
    ) throws(WireError) {
        if openList == index { return text.append(UInt8(ascii: ",")) }
        guard !seen[index] else { throw .outOfOrder(field: UInt32(field.number)) }
        seen[index] = true
        if openList != nil { text.append(UInt8(ascii: "]")) }
        openList = nil
        if !isEmpty { text.append(UInt8(ascii: ",")) }
        isEmpty = false
        text += field.label
        if field.isRepeated {
            openList = index
            text.append(UInt8(ascii: "["))
        }
    }

    package mutating func close(_ text: inout [UInt8]) {
        if openList != nil { text.append(UInt8(ascii: "]")) }
        text.append(UInt8(ascii: "}"))
    }
}
