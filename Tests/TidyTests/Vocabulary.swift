// Vocabulary.swift: rejects private words in the product's names and comments, and references to missing extensions.
// Belongs here: these rules. Never here: text that users read (Wording.swift), whole file names (Citations.swift).

import Foundation

enum Vocabulary {
    /// Each private word, with the usual term for it.
    private static let terms: [String: String] = [
        "anew": "again", "answer answers answered answering": "response, respond",
        "damage damages damaged": "corruption, corrupt", "desk": "client", "dice": "random",
        "founder founders founding founded": "bootstrap, initial member",
        "handover handovers": "leadership transfer", "mend mends mended mending": "repair",
        "organise organises organised": "automatic membership", "seat seats": "admission",
        "standstill": "stall", "takeover takeovers": "migration", "whoever": "the subject's name",
        "book": "table, registry", "room": "free space, capacity",
    ].reduce(into: [:]) { terms, entry in
        for word in entry.key.split(separator: " ") { terms[String(word)] = entry.value }
    }

    /// The private words of names: `terms`, and words that are ordinary in a comment, as in "roll back".
    private static let nameTerms = terms.merging([
        "founds": "bootstraps", "front": "request router", "life": "heartbeat, keepalive",
        "roll": "table, registry", "suspicion": "failure detection",
    ]) { first, _ in first }

    /// The names that may have a private word.
    private static let keptNames: Set<Substring> = [
        // The public API of Raft.
        "preVoteAnswer", "voteAnswer", "heartbeatAnswer", "readIndexAnswer",
        // The public API of Simulation.
        "Dice", "answered", "answers", "answerInParts", "damageFound", "diskLossMended",
        "foundedAnew",
        "founderRefused", "pagesMended", "refusedOnDamage", "scrubFoundDamage",
        // Planted bugs, which users name on the command line.
        "answerDropped", "answeredBeforeCommit", "answeredWithFormer", "foundsAlone",
        "foundsUnasked",
        "leaseAnsweredLate", "orphanAnswered", "takeoverCountsLearners", "takeoverIgnoresLog",
        "takeoverIgnoresPast", "takeoverMakesAnew",
        // Names in traces, scenarios and the testbed's reports.
        "answer", "roll", "isSuspicion",
        // Ordinary terms.
        "rollBack", "rollOver",
    ]

    private static let declaringKeywords: Set<Substring> = [
        "let", "var", "func", "class", "struct", "enum", "protocol",
    ]

    private static func applies(to file: SourceFile) -> Bool {
        file.path.hasSuffix(".swift") && file.isBelow(Wording.productFolders)
            && file.name != "DeprecatedNames.swift"
    }

    /// No name has a private word, including enum cases and parameter labels, unless it is one of `keptNames`.
    static func names(_ file: SourceFile) -> [String] {
        guard applies(to: file) else { return [] }
        let lines = file.code.map { line in line.split { !($0.isLetter || $0.isNumber) } }
        let suspects = Set(lines.joined()).filter { name in
            words(in: name).contains { nameTerms[$0] != nil }
        }
        return lines.enumerated().flatMap { index, tokens -> [String] in
            let rejected = zip([""] + tokens, tokens).filter { previous, name in
                guard suspects.contains(name) else { return false }
                // A kept case such as `answer` does not permit a variable of the same name.
                return !keptNames.contains(name)
                    || (declaringKeywords.contains(previous) && terms[String(name)] != nil)
            }
            let found = rejected.flatMap { words(in: $0.1) }
            return complaints(found, terms: nameTerms, at: file.place(index))
        }
    }

    /// No comment has a private word, except as a name in backticks or quotes, or in an indented listing of a format.
    static func comments(_ file: SourceFile) -> [String] {
        guard applies(to: file) else { return [] }
        return file.comments.enumerated().filter { !$0.element.hasPrefix("//   ") }.flatMap {
            index, line in
            let prose = line.split(omittingEmptySubsequences: false) { "`\"".contains($0) }
                .enumerated().filter { $0.offset % 2 == 0 }.map(\.element)
            let words = prose.flatMap { $0.split { !$0.isLetter } }.map { $0.lowercased() }
            return complaints(words, terms: terms, at: file.place(index))
        }
    }

    /// Each short reference to an extension, such as `+Batch`, names a file that exists.
    static func extensions(_ file: SourceFile, existing: Set<String>) -> [String] {
        guard applies(to: file) else { return [] }
        return file.comments.enumerated().flatMap { index, line in
            line.split { !($0.isLetter || $0.isNumber || "+`".contains($0)) }.compactMap {
                word -> String? in
                guard let plus = word.firstIndex(of: "+"),
                    word[plus...].dropFirst().first?.isUppercase == true,
                    word.last?.isLowercase == true,
                    !existing.contains(where: { $0.hasSuffix(word + ".swift") })
                else { return nil }
                return "\(file.place(index)): there is no file for \(word)"
            }
        }
    }

    private static func complaints(_ words: [String], terms: [String: String], at place: String)
        -> [String]
    {
        words.compactMap { word in terms[word].map { "\(place): \"\(word)\"; write \($0)" } }
    }

    /// The lowercase words of a name in camel case.
    private static func words(in name: Substring) -> [String] {
        name.map { $0.isUppercase ? " " + $0.lowercased() : String($0) }.joined()
            .split(separator: " ").map(String.init)
    }
}
