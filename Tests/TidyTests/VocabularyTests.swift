// VocabularyTests.swift: names and comments keep the rules of Vocabulary.swift, and quoted messages exist.
// Belongs here: the checks of the tree, and a planted fault for each. Never here: other rules (TidyTests.swift).

import Foundation
import Testing

@Suite struct VocabularyTests {
    @Test("tree: names and comments use the field's terms, and cite only extensions that exist")
    func tree() throws {
        let names = try SourceTree.names.get()
        let complaints = try SourceTree.files.get().flatMap {
            Vocabulary.names($0) + Vocabulary.comments($0)
                + Vocabulary.extensions($0, existing: names)
        }
        #expect(complaints.isEmpty, "\(complaints.joined(separator: "\n"))")
    }

    @Test(
        "rule: a private word or a missing extension is found",
        arguments: [
            ("let replicaDesk = 1", 1), ("func isDamaged() {}", 1), ("// It is read anew.", 1),
            ("// See +Handovers.", 2), ("// See B+Batch.", 1),
            ("// See +Batch and A+Batch.swift.", 0),
            ("case takeover // `takeover` in C++", 1), ("case a, diskRoom", 1),
            ("func f(front a: Int, desk: Int)", 2), ("func showLife() {} // Roll back.", 1),
            ("case voteAnswer, answer", 0), ("let answer = 1", 1), ("let amend = \"anew\"", 0),
        ])
    func planted(text: String, count: Int) {
        let file = SourceFile(path: "Sources/A.swift", text: text)
        let complaints =
            Vocabulary.names(file) + Vocabulary.comments(file)
            + Vocabulary.extensions(file, existing: ["A+Batch.swift"])
        #expect(complaints.count == count)
    }

    /// The quoted texts in the first column of a page's tables that no string literal has; `…` stands for any text.
    private func missingTexts(of page: SourceFile, in sources: [SourceFile]) -> [String] {
        // A long message is split over adjacent literals, or over the lines of one.
        let literals = sources.map(\.text).joined()
            .replacingOccurrences(of: #""\s*\+\s*"|\\\n\s*"#, with: "", options: .regularExpression)
            .replacingOccurrences(of: #"\""#, with: "\"")
        let bytes = Array(literals.utf8CString)
        return quotedTexts(of: page).filter { text in
            text.split(separator: "…").contains {
                strstr(bytes, $0.trimmingCharacters(in: .whitespaces)) == nil
            }
        }
    }

    private func quotedTexts(of page: SourceFile) -> [String] {
        page.lines.filter { $0.hasPrefix("| `") }.flatMap { row in
            row.split(separator: " | ")[0].split(separator: "`", omittingEmptySubsequences: false)
                .enumerated().filter { $0.offset % 2 == 1 }.map { String($0.element) }
        }
    }

    @Test("tree: every text that the messages page quotes is in the source")
    func messages() throws {
        let files = try SourceTree.files.get()
        let page = try #require(files.first { $0.path == "Documentation/reference/Messages.md" })
        #expect(quotedTexts(of: page).count > 50)
        let missing = missingTexts(of: page, in: files.filter { $0.isBelow(["Sources"]) })
        #expect(missing.isEmpty, "\(missing.joined(separator: "\n"))")
    }

    @Test("rule: a quoted text that the source lacks is found")
    func missingMessage() {
        let source = SourceFile(path: "Sources/A.swift", text: #"log("disk \(name) is " + "full")"#)
        let page = SourceFile(
            path: "A.md", text: "| `disk … is full` | `x` |\n| `disk … is slow` | y |")
        #expect(missingTexts(of: page, in: [source]) == ["disk … is slow"])
    }
}
