// JSONWriter.swift: writes compact JSON into a byte buffer, without an intermediate tree.
// Belongs here: the syntax. Never here: escapes (JSONText.swift), the fields of any document.

/// Appends JSON tokens and the commas between them; the caller balances objects and arrays.
package struct JSONWriter {
    /// The output; a caller that streams may take it between any two calls.
    package var bytes: [UInt8] = []
    private let style: JSONText.Style
    private let textBytesMax: Int
    private var needsComma = false

    /// - Parameter textBytesMax: a longer `String` is truncated at a scalar boundary and ends with "…(cut)".
    package init(_ style: JSONText.Style = .minimal, textBytesMax: Int = .max) {
        self.style = style
        self.textBytesMax = textBytesMax
    }

    package mutating func beginObject(_ name: String? = nil) { begin("{", named: name) }
    package mutating func endObject() { end("}") }
    package mutating func beginArray(_ name: String? = nil) { begin("[", named: name) }
    package mutating func endArray() { end("]") }

    /// Closes the outermost object and returns the output with a newline.
    package mutating func endLine() -> [UInt8] {
        endObject()
        bytes.append(UInt8(ascii: "\n"))
        return bytes
    }

    package mutating func key(_ name: String) {
        string(name)
        bytes.append(UInt8(ascii: ":"))
        needsComma = false
    }

    package mutating func string(_ text: String) {
        var text = text
        begin("\"")
        text.withUTF8 { utf8 in
            var end = min(utf8.count, textBytesMax)
            while end < utf8.count, UTF8.isContinuation(utf8[end]) { end -= 1 }
            JSONText.escape(.init(rebasing: utf8[..<end]), style: style, to: &bytes)
            if end < utf8.count { bytes += "…(cut)".utf8 }
        }
        end("\"")
    }

    /// Writes a string from bytes that need not be valid UTF-8.
    package mutating func string(utf8: [UInt8]) {
        begin("\"")
        utf8.withUnsafeBufferPointer { JSONText.escape($0, style: style, to: &bytes) }
        end("\"")
    }

    /// Writes a string whose content `write` appends; the content must need no escapes.
    package mutating func plainString(_ write: (inout [UInt8]) -> Void) {
        begin("\"")
        write(&bytes)
        end("\"")
    }

    /// Writes a value that is already JSON, such as a number or `null`.
    package mutating func literal(_ text: String) {
        if needsComma { bytes.append(UInt8(ascii: ",")) }
        bytes.append(contentsOf: text.utf8)
        needsComma = true
    }

    /// Writes the output of another writer: a value, or fields without their braces.
    package mutating func splice(_ encoded: [UInt8]) {
        guard !encoded.isEmpty else { return }
        literal("")
        bytes += encoded
    }

    package mutating func text(_ name: String, _ value: String) {
        key(name)
        string(value)
    }

    package mutating func number(_ name: String, _ value: Int64) {
        key(name)
        literal(String(value))
    }

    package mutating func flag(_ name: String, _ value: Bool) {
        key(name)
        literal(value ? "true" : "false")
    }

    package mutating func array<Elements: Sequence>(
        _ name: String? = nil, of elements: Elements,
        _ write: (inout Self, Elements.Element) -> Void
    ) {
        beginArray(name)
        for element in elements { write(&self, element) }
        endArray()
    }

    private mutating func begin(_ delimiter: Unicode.Scalar, named name: String? = nil) {
        if let name { key(name) }
        if needsComma { bytes.append(UInt8(ascii: ",")) }
        bytes.append(UInt8(ascii: delimiter))
        needsComma = false
    }

    private mutating func end(_ delimiter: Unicode.Scalar) {
        bytes.append(UInt8(ascii: delimiter))
        needsComma = true
    }
}
