// JSON.swift: builds a JSON text from values.
// Belongs here: values for small documents. Never here: the syntax (JSONWriter.swift), the fields of any document.

/// A serialized JSON value.
package struct JSON {
    package let text: String

    package static let null = JSON(literal: "null")

    /// Wraps a string that is already valid JSON.
    package init(literal: String) { text = literal }

    package init(_ value: String?) { text = value.map(JSONText.quoted) ?? "null" }

    package init(_ value: Bool) { text = "\(value)" }

    package init(_ value: (some BinaryInteger)?) { text = value.map { "\($0)" } ?? "null" }

    package init(_ elements: [JSON]) {
        var json = JSONWriter()
        json.array(of: elements) { $0.literal($1.text) }
        text = String(decoding: json.bytes, as: UTF8.self)
    }

    package init(_ fields: [(String, JSON)]) {
        var json = JSONWriter()
        json.beginObject()
        for (name, value) in fields {
            json.key(name)
            json.literal(value.text)
        }
        json.endObject()
        text = String(decoding: json.bytes, as: UTF8.self)
    }

    package init(strings: [String]) { self.init(strings.map { JSON($0) }) }
}
