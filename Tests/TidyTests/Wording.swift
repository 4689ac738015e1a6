// Wording.swift: rejects private words where users read them, in pages and in the product's strings.
// Belongs here: the list of words, and which text counts. Never here: comments and names (Vocabulary.swift).

import Foundation

enum Wording {
    /// Each private word or phrase, with the usual term for it.
    private static let replacements: [(pattern: String, usual: String)] = [
        ("anew", "again"), ("found(ers?|ing|ed|s)|to found", "bootstrap, initial member"),
        ("mend(s|ed|ing)?", "repair"), ("for good", "permanently"),
        ("(gets?|got|getting) on", "make progress"), ("pieces? of memory", "allocation"),
        ("standstill", "stall"), ("takeovers?", "migration"), ("handovers?", "leadership transfer"),
        ("carr(y|ies|ied|ying) out", "execute"),
        ("(writes?|written|writing|wrote) down", "persist"),
        ("the way back", "rollback"), ("organise themselves", "automatic membership"),
        ("signs? of life", "heartbeat"),
    ]

    /// Folders whose string literals reach users.
    static let productFolders = ["Sources", "Simulation", "Lab", "Testbed"]

    /// Files whose strings are a format on disk.
    private static let formats: Set<String> = ["MigrationState.swift"]

    /// Files other than pages that users read as a whole.
    private static let textFiles: Set<String> = ["NOTES.txt", "values.yaml"]

    /// No page and no message of the product has a private word.
    ///
    /// A word that is part of a path, a flag or a listing, or alone in quotes, is a name and has to stay.
    static func privateWords(_ file: SourceFile) -> [String] {
        guard let text = userText(of: file) else { return [] }
        var complaints: [String] = []
        do {
            let words = replacements.map { "(\($0.pattern))" }.joined(separator: "|")
            let expression = try NSRegularExpression(
                pattern: #"(?<![\w/=.-])(?!(?<=[`"])\w+[`"])(?:\#(words))(?![\w/*-]|\.\w|  )"#,
                options: .caseInsensitive)
            let whole = NSString(string: text)
            for match in expression.matches(in: text, range: NSRange(0..<whole.length)) {
                let word = whole.substring(with: match.range)
                let line = whole.substring(to: match.range.location).count { $0 == "\n" }
                complaints.append("\(file.place(line)): \"\(word)\"; write \(usualTerm(for: word))")
            }
        } catch {
            complaints.append("\(error)")
        }
        return complaints
    }

    private static func usualTerm(for word: String) -> String {
        replacements.first {
            word.range(of: $0.pattern, options: [.regularExpression, .caseInsensitive]) != nil
        }?.usual ?? ""
    }

    /// What users read of a file, with its line breaks; nil if they read nothing of it.
    private static func userText(of file: SourceFile) -> String? {
        if file.path.hasSuffix(".md") || textFiles.contains(file.name) { return file.text }
        guard file.path.hasSuffix(".swift"), file.isBelow(productFolders),
            !formats.contains(file.name)
        else { return nil }
        return CodeText.strings(file.text)
    }
}
