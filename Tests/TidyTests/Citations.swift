// Citations.swift: what comments cite has to be there for whoever reads them: files of this
// repository, and rules of etcd's behaviour (Tests/Conformance/Coverage/Rules.md). Belongs here: finding names
// and numbers in comments. Never here: which there are (SourceTree.swift, the tests).

enum Citations {
    /// Files that comments name though they are not here.
    static let elsewhere: Set<String> = [
        // Stands for the files of several libraries.
        "LIBRARY_guarded.py",
        // What Benchmarks/run.sh and Tools/cluster.py leave.
        "table.txt", "n1.sh", "n3.sh",
    ]

    private static let endings = [".swift", ".md", ".py", ".sh", ".txt", ".tsv"]

    /// Each file that a comment names exists.
    ///
    /// Folders are not compared: files move between them, and are found by name.
    static func files(_ file: SourceFile, existing: Set<String>) -> [String] {
        var complaints: [String] = []
        for (index, line) in file.comments.enumerated() {
            for name in fileNames(line) where !elsewhere.contains(name) {
                if !exists(name, among: existing) {
                    complaints.append("\(file.place(index)): there is no file \(name)")
                }
            }
        }
        return complaints
    }

    /// The last parts of the paths in a line of a comment.
    private static func fileNames(_ line: Substring) -> [String] {
        guard endings.contains(where: { line.contains($0) }) else { return [] }
        let words = line.split { !($0.isLetter || $0.isNumber || "_-+.*…".contains($0)) }
        return words.compactMap { word in
            var name = word
            while name.last == "." { name.removeLast() }
            return endings.contains { name.hasSuffix($0) && name != $0 } ? String(name) : nil
        }
    }

    /// Whether there is such a file; `*` and `…` stand for any letters.
    private static func exists(_ name: String, among existing: Set<String>) -> Bool {
        let parts = name.split(omittingEmptySubsequences: false) { $0 == "*" || $0 == "…" }
        guard let first = parts.first, let last = parts.last, parts.count > 1 else {
            return existing.contains(name)
        }
        return existing.contains { $0.hasPrefix(first) && $0.hasSuffix(last) }
    }

    /// Each rule that a comment cites exists: as "Rules.md L3-L5, L9", "rule L3" or "(L3)".
    static func rules(_ file: SourceFile, existing: Set<String>) -> [String] {
        var complaints: [String] = []
        for (index, line) in file.comments.enumerated() {
            var cited: Set<String> = []
            for opening in ["Rules.md ", "rule ", "rules ", "("] {
                for range in line.ranges(of: opening) {
                    cited.formUnion(numbers(line[range.upperBound...]))
                }
            }
            for number in cited.subtracting(existing).sorted() {
                complaints.append("\(file.place(index)): Rules.md has no \(number)")
            }
        }
        return complaints
    }

    /// The numbers in the list with which a text begins; a letter alone stands for all its rules.
    private static func numbers(_ text: Substring) -> [String] {
        let list = text.prefix { !":;.)".contains($0) }
        return list.split { " ,-".contains($0) }
            .prefix { isNumber($0) || isLetter($0) || $0 == "to" || $0 == "and" }
            .filter(isNumber).map(String.init)
    }

    private static func isLetter(_ word: Substring) -> Bool {
        word.count == 1 && word.allSatisfy { ("A"..."Z").contains($0) }
    }

    /// Whether a word is a letter and one or two digits.
    private static func isNumber(_ word: Substring) -> Bool {
        (2...3).contains(word.count) && isLetter(word.prefix(1))
            && word.dropFirst().allSatisfy(\.isNumber)
    }

    /// The numbers that the table of rules has.
    static func tableOfRules(_ page: SourceFile) -> Set<String> {
        Set(
            page.lines.compactMap { line in
                let cells = line.split(separator: " | ")
                guard let first = cells.first, first.hasPrefix("| ") else { return nil }
                let number = first.dropFirst(2)
                return isNumber(number) ? String(number) : nil
            })
    }

    /// Each section that a comment cites exists: as `Backup.md, "Scheduled backups"`, or several in a list.
    ///
    /// - Parameter headings: those of all pages, by name.
    static func sections(_ file: SourceFile, headings: [String: Set<String>]) -> [String] {
        guard file.mentions(".md, ") else { return [] }
        let text = file.comments.map { $0.drop { "/# ".contains($0) } }.joined(separator: " ")
        var complaints: [String] = []
        for range in text.ranges(of: ".md, \"") {
            let page = text[..<range.lowerBound].reversed().prefix { $0.isLetter || $0.isNumber }
            let name = String(page.reversed()) + ".md"
            var rest = text[text.index(before: range.upperBound)...]
            while rest.first == "\"", let end = rest.dropFirst().firstIndex(of: "\"") {
                let section = String(rest[rest.index(after: rest.startIndex)..<end])
                if let known = headings[name], !known.contains(section) {
                    complaints.append("\(file.path): \(name) has no section \"\(section)\"")
                }
                rest = text[end...].dropFirst().drop { ", and0123456789to".contains($0) }
            }
        }
        return complaints
    }

    /// The headings of pages, by the names of the pages.
    static func headings(of files: [SourceFile]) -> [String: Set<String>] {
        var headings: [String: Set<String>] = [:]
        for file in files where file.path.hasSuffix(".md") {
            let own = file.lines.filter { $0.hasPrefix("#") }
                .map { String($0.drop { "# ".contains($0) }).filter { $0 != "`" } }
            headings[file.name, default: []].formUnion(own)
        }
        return headings
    }

    /// The comments of a file in which they begin with a hash, and Python's texts in triple quotes, line by line.
    static func commentsBehindHashes(_ lines: [Substring]) -> [Substring] {
        var isQuoted = false
        return lines.map { line in
            let quotes = line.ranges(of: "\"\"\"").count
            let wasQuoted = isQuoted
            if quotes % 2 == 1 { isQuoted.toggle() }
            if wasQuoted || line.drop(while: { $0 == " " }).hasPrefix("\"\"\"") { return line }
            return line.firstRange(of: "# ").map { line[$0.lowerBound...] } ?? ""
        }
    }
}
