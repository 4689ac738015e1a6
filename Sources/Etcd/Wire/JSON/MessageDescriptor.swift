// MessageDescriptor.swift: runtime descriptions of protobuf messages, for generic code.
// Belongs here: descriptors, and parsing them from a table. Never here: the table (MessageTable.swift).

package enum FieldType: Equatable, Sendable {
    case int32, int64, uint32, uint64, bool, bytes, string
    /// The payload is an index into `DescriptorTable.enums`.
    case enumeration(Int)
    /// The payload is an index into `DescriptorTable.messages`.
    case message(Int)

    package var wireType: WireType {
        switch self {
        case .int32, .int64, .uint32, .uint64, .bool, .enumeration: .varint
        case .bytes, .string, .message: .lengthDelimited
        }
    }

    /// The type's name in protobuf.
    package var name: String {
        switch self {
        case .int32: "int32"
        case .int64: "int64"
        case .uint32: "uint32"
        case .uint64: "uint64"
        case .bool: "bool"
        case .bytes: "bytes"
        case .string: "string"
        case .enumeration: "enum"
        case .message: "message"
        }
    }
}

package struct FieldDescriptor: Equatable, Sendable {
    package let name: String
    package let number: Int
    package let type: FieldType
    package let isRepeated: Bool
    /// The name of the oneof that contains this field, if any.
    package let oneof: String?

    /// The lowerCamelCase name, which is also accepted on input.
    package var camelName: String {
        var parts = name.split(separator: "_").map(String.init)
        for index in parts.indices.dropFirst() {
            parts[index] = parts[index].prefix(1).uppercased() + parts[index].dropFirst()
        }
        return parts.joined()
    }
}

package struct MessageDescriptor: Sendable {
    package let name: String
    /// Sorted by field number.
    package let fields: [FieldDescriptor]
    /// Maps both the proto name and the camelCase name to an index into `fields`.
    package let fieldIndexes: [String: Int]

    package func fieldIndex(number: UInt32) -> Int? {
        fields.firstIndex { $0.number == Int(number) }
    }
}

package struct EnumDescriptor: Sendable {
    /// The case names, indexed by numeric value.
    package let names: [String]
}

/// Messages and enums that refer to each other.
package struct DescriptorTable: Sendable {
    package let messages: [MessageDescriptor]
    package let enums: [EnumDescriptor]
    private let messageIndexes: [String: Int]

    /// Parses a table; traps on malformed input, because the table is part of the program.
    ///
    /// Each line is a message: its name, then its fields as `name=number:type`. `*type` is repeated, and
    /// `choice|name=...` belongs to a oneof. A line with `:` after the name is an enum, whose cases count from 0.
    package init(_ text: String) {
        let lines = text.split(separator: "\n").map { $0.split(separator: " ").map(String.init) }
        let enumLines = lines.filter { $0[0].hasSuffix(":") }
        let messageLines = lines.filter { !$0[0].hasSuffix(":") }
        let enumIndexes = Dictionary(
            uniqueKeysWithValues: enumLines.enumerated().map { (String($1[0].dropLast()), $0) })
        let messageIndexes = Dictionary(
            uniqueKeysWithValues: messageLines.enumerated().map { ($1[0], $0) })
        enums = enumLines.map { EnumDescriptor(names: Array($0.dropFirst())) }
        self.messageIndexes = messageIndexes
        messages = messageLines.map { line in
            let fields = line.dropFirst().map { field in
                Self.field(field) { name in
                    if let index = enumIndexes[name] { return .enumeration(index) }
                    guard let index = messageIndexes[name] else {
                        preconditionFailure("\(line[0]): no type \(name)")
                    }
                    return .message(index)
                }
            }
            return MessageDescriptor(
                name: line[0], fields: fields, fieldIndexes: Self.indexesByName(fields))
        }
    }

    package func message(_ name: String) -> Int {
        guard let index = messageIndexes[name] else { preconditionFailure("no message \(name)") }
        return index
    }

    private static func indexesByName(_ fields: [FieldDescriptor]) -> [String: Int] {
        var indexesByName: [String: Int] = [:]
        for (index, field) in fields.enumerated() {
            indexesByName[field.name] = index
            indexesByName[field.camelName] = index
        }
        return indexesByName
    }

    private static func field(
        _ text: String, _ resolveType: (String) -> FieldType
    ) -> FieldDescriptor {
        let parts = text.split { $0 == "=" || $0 == ":" }.map(String.init)
        guard parts.count == 3, let number = Int(parts[1]) else {
            preconditionFailure("no field: \(text)")
        }
        let names = parts[0].split(separator: "|").map(String.init)
        let name = names[names.count - 1]
        let isRepeated = parts[2].hasPrefix("*")
        let type = isRepeated ? String(parts[2].dropFirst()) : parts[2]
        return FieldDescriptor(
            name: name, number: number, type: scalars[type] ?? resolveType(type),
            isRepeated: isRepeated,
            oneof: names.count == 2 ? names[0] : nil)
    }

    private static let scalars: [String: FieldType] = [
        "int32": .int32, "int64": .int64, "uint32": .uint32, "uint64": .uint64, "bool": .bool,
        "bytes": .bytes, "string": .string,
    ]
}
