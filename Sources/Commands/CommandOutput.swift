// CommandOutput.swift: prints command results in the output formats of etcd's tools.
// Belongs here: simple, table and json. Never here: what is shown (the commands).
// Source: etcdutl/README.md of etcd.

internal import Formatting

/// The output format of `martlet snapshot status`, which are those of etcdutl.
enum WriteOutFormat: String, CaseIterable {
    case simple, table, json
}

struct OutputRow {
    /// A value with its JSON key and its table heading.
    struct Field {
        let key: String
        let title: String
        let value: Value
    }

    enum Value: Equatable {
        case number(Int64)
        /// A byte count: "20 kB" in text, a plain number in JSON.
        case size(UInt64)
        /// A checksum: hexadecimal in text, decimal in JSON.
        case hash(UInt32)
        case text(String)
    }

    let fields: [Field]

    func rendered(_ format: WriteOutFormat) -> String {
        switch format {
        case .simple: fields.map(\.value.text).joined(separator: ", ")
        case .json: JSON(fields.map { ($0.key, $0.value.json) }).text
        case .table: table
        }
    }

    private var table: String {
        let widths = fields.map { max($0.title.count, $0.value.text.count) }
        let rule = "+" + widths.map { String(repeating: "-", count: $0 + 2) + "+" }.joined()
        var titles = "|"
        var values = "|"
        for (field, width) in zip(fields, widths) {
            let space = width - field.title.count
            titles +=
                " " + String(repeating: " ", count: space / 2) + field.title
                + String(repeating: " ", count: space - space / 2) + " |"
            let padding = String(repeating: " ", count: width - field.value.text.count)
            let value =
                field.value.isNumber
                ? padding + field.value.text : field.value.text + padding
            values += " \(value) |"
        }
        return [rule, titles, rule, values, rule].joined(separator: "\n")
    }
}

extension OutputRow.Value {
    fileprivate var isNumber: Bool {
        if case .number = self { return true }
        return false
    }

    fileprivate var text: String {
        switch self {
        case .number(let value): "\(value)"
        case .size(let bytes): Units.size(bytes)
        case .hash(let value): String(value, radix: 16)
        case .text(let text): text
        }
    }

    fileprivate var json: JSON {
        switch self {
        case .number(let value): JSON(value)
        case .size(let bytes): JSON(bytes)
        case .hash(let value): JSON(value)
        case .text(let text): JSON(text)
        }
    }
}
