// JSONReader+Objects.swift: reads JSON objects member by member.
// Belongs here: iteration. Never here: the grammar (JSONReader.swift), messages (MessageFromJSON.swift).

extension JSONReader {
    /// Calls `body` with the name of each member of an object; `body` must consume the member's value.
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

    package mutating func textOrNull() throws(JSONError) -> String? {
        take(word: "null") ? nil : try text()
    }

    /// Reads an array of strings; returns nil for `null`.
    package mutating func textsOrNull() throws(JSONError) -> [String]? {
        guard !take(word: "null") else { return nil }
        try open("[")
        var texts: [String] = []
        while try hasNext("]", isFirst: texts.isEmpty) { texts.append(try text()) }
        return texts
    }
}
