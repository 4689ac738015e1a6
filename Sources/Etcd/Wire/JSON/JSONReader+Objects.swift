// JSONReader+Objects.swift: objects member by member, for whoever knows their names.
// Belongs here: walking through them. Never here: the grammar (JSONReader.swift), messages (MessageFromJSON.swift).

extension JSONReader {
    /// Passes each member of an object to `body`, which has to read its value.
    package mutating func forEachMember(
        _ body: (String, inout JSONReader) throws(JSONError) -> Void
    ) throws(JSONError) {
        try open("{")
        var isFirst = true
        while try hasNext("}", isFirst: isFirst) {
            isFirst = false
            let name = try text()
            try expect(":")
            try body(name, &self)
        }
    }

    /// A text; nil for null.
    package mutating func textOrNull() throws(JSONError) -> String? {
        take(word: "null") ? nil : try text()
    }

    /// A list of texts; nil for null.
    package mutating func textsOrNull() throws(JSONError) -> [String]? {
        guard !take(word: "null") else { return nil }
        try open("[")
        var texts: [String] = []
        while try hasNext("]", isFirst: texts.isEmpty) { texts.append(try text()) }
        return texts
    }
}
