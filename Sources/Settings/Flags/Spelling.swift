// Spelling.swift: finds the name that a mistyped one stands for.
// Belongs here: the distance between names, and how near is near enough. Never here: lists of names.

package enum Spelling {
    /// The name that is closest to a misspelled one; nil if none is close.
    package static func nearest(to word: String, among names: [String]) -> String? {
        let length = word.utf8.count
        let near = names.map { (name: $0, distance: editDistance($0, word)) }.filter {
            // Few edits turn a short word into an unrelated one, unless they only swap letters.
            let isLenient = length > 5 || $0.name.sorted() == word.sorted()
            return $0.distance <= (isLenient ? max(2, length / 5) : length / 4)
        }
        return near.min { $0.distance < $1.distance }?.name
    }

    /// The Levenshtein distance over the first 64 bytes; names are short, so quadratic time is fine.
    static func editDistance(_ left: String, _ right: String) -> Int {
        let target = Array(right.utf8.prefix(64))
        var row = Array(0...target.count)
        for (i, byte) in left.utf8.prefix(64).enumerated() {
            var diagonal = row[0]
            row[0] = i + 1
            for j in target.indices {
                let substituted = diagonal + (byte == target[j] ? 0 : 1)
                diagonal = row[j + 1]
                row[j + 1] = min(substituted, row[j] + 1, row[j + 1] + 1)
            }
        }
        return row[target.count]
    }
}
