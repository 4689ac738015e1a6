// JSON.swift: builds a JSON text from values.
// Belongs here: the syntax. Never here: the fields of any document.

/// A serialized JSON value.
package struct JSON {
    package let text: String

    package static let null = JSON(literal: "null")

    /// Wraps a string that is already valid JSON.
    package init(literal: String) { text = literal }

    package init(_ value: String?) { text = value.map(JSONText.quoted) ?? "null" }

    package init(_ value: Bool) { text = "\(value)" }

    package init(_ value: (some BinaryInteger)?) { text = value.map { "\($0)" } ?? "null" }

    package init(_ elements: [JSON]) { text = "[\(elements.map(\.text).joined(separator: ","))]" }

    package init(_ fields: [(String, JSON)]) {
        text = "{\(fields.map { "\(JSONText.quoted($0.0)):\($0.1.text)" }.joined(separator: ","))}"
    }

    package init(strings: [String]) { self.init(strings.map { JSON($0) }) }
}
